import { quoteClaim } from '@leastwise/peer'
import type { JoinRule } from '../../state/parts/identity/join-rules.ts'
import { JoinRefusal } from './refusal.ts'

/**
 * The events of GitHub Actions whose jobs get a JWT only after an action of a person with write access. A stranger can
 * cause the others, such as `pull_request_target`, `workflow_run` and `issue_comment`, and their jobs have the `ref`
 * of the default branch. `pull_request` is listed because GitHub gives no JWT to such a job of a fork.
 */
const EVENTS_THAT_NEED_WRITE_ACCESS: ReadonlySet<unknown> = new Set([
  'branch_protection_rule',
  'create',
  'delete',
  'deployment',
  'label',
  'merge_group',
  'milestone',
  'page_build',
  'public',
  'pull_request',
  'push',
  'registry_package',
  'release',
  'repository_dispatch',
  'schedule',
  'workflow_dispatch',
])

const GITHUB_CLAIMS = ['repository', 'repository_id', 'repository_owner_id']

/** Whether a rule is for GitHub Actions and names no event. The claims decide too, because GitHub has own servers. */
export const isGitHubRuleWithoutEvent = ({ issuer, claims }: Pick<JoinRule, 'claims' | 'issuer'>): boolean =>
  !Object.hasOwn(claims, 'event_name') &&
  (issuer.startsWith('https://token.actions.') ||
    GITHUB_CLAIMS.some((name) => Object.hasOwn(claims, name)) ||
    /^repo(?:sitory\w*)?:/.test(claims['sub'] ?? ''))

/** Whether a rule names a workflow file or an environment. Its author then knows which events start those jobs. */
export const namesGitHubWorkflow = ({ claims }: Pick<JoinRule, 'claims'>): boolean =>
  Object.hasOwn(claims, 'workflow_ref') ||
  Object.hasOwn(claims, 'environment') ||
  /:(?:environment|workflow_ref):/.test(claims['sub'] ?? '')

/** Whether a stored rule admits GitHub jobs that a stranger can start, although it does not name their event. */
export const admitsJobsOfStrangers = (rule: JoinRule): boolean =>
  rule.checksGitHubEvent !== true && isGitHubRuleWithoutEvent(rule)

/** @throws JoinRefusal if the rule checks the event, and a stranger can cause this event. */
export function checkGitHubEvent(rule: JoinRule, event: unknown): void {
  if (rule.checksGitHubEvent !== true || event === undefined || EVENTS_THAT_NEED_WRITE_ACCESS.has(event)) return
  throw new JoinRefusal(
    'event',
    `the job was started by the event ${quoteClaim(event)}, which a stranger can cause; to admit it, create a rule with the claim event_name`,
  )
}

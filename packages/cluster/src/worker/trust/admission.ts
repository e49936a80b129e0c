import { readTemplates, type Template } from '@leastwise/secrets'
import type { Task } from '@leastwise/swarm'
import { admit, type Denial, type Verdict } from '@leastwise/trust'
import { ENV_LABEL, SPEC_LABEL, TEMPLATES_LABEL } from '../../contract/labels.ts'
import { ClusterError } from '../../errors.ts'
import type { SignedPolicy } from '../../trust/node-trust.ts'
import { hashFiles } from './file-digests.ts'

/**
 * Resolves if the operators have signed the task.
 *
 * @throws ClusterError `TASK_UNTRUSTED` with the reasons if they have not.
 */
export type Admission = (task: Task) => Promise<void>

const DENIAL_REASON_TEXTS: Readonly<Partial<Record<Denial['code'], string>>> = {
  NOT_VERIFIED: 'this node has no signed metadata that it could verify',
  NOT_SIGNED: 'the operators have not signed this command with these arguments',
  NO_RULE: 'the policy has no rule for it',
  SIGNERS_MISSING: 'not all signers that the policy requires have signed it',
  SIGNED_TOO_LONG_AGO: 'its signature is older than the policy allows',
  SIGNED_IN_FUTURE: 'its signature is dated later than the clock of this machine shows',
  OTHER_ZONE: 'the policy allows it in certain zones only',
  NOT_PERMITTED: 'it was not signed with this right',
  FILE_UNKNOWN: 'a file that was signed with it cannot be read here',
  FILE_DIFFERS: 'a file differs from its signed version',
  METADATA_EXPIRED: 'the signed metadata has expired',
}

const formatDenial = ({ code, subject }: Denial): string =>
  `${code}: ${DENIAL_REASON_TEXTS[code] ?? 'the signed metadata is not valid now'}${subject === null ? '' : ` (${subject})`}`

/** Formats an environment variable with its secret placeholders, as the user wrote it. */
const formatVariable = ([name, value]: readonly [string, Template]): string =>
  `${name}=${value.map((part) => (typeof part === 'string' ? part : `{{ ${part.file}${part.as === 'url' ? ' | url' : ''} }}`)).join('')}`

/**
 * Returns the rights that a task requests in addition to its command. A right that is missing here is not checked
 * against the signed policy.
 */
const requestedRightsOf = ({ container: { env, labels, secrets } }: Task) => ({
  environment: [...env, ...[...readTemplates(labels[ENV_LABEL] ?? '{}')].map(formatVariable)],
  // The program finds a secret by the name of its file.
  secrets: [
    ...new Set([
      ...secrets.flatMap(({ secretName, target }) => [secretName, target]),
      ...readTemplates(labels[TEMPLATES_LABEL] ?? '{}').keys(),
    ]),
  ],
})

/** Admits only the tasks that the node's operators have signed. */
export const createAdmission =
  (policy: SignedPolicy): Admission =>
  async (task) => {
    if (task.container.labels[SPEC_LABEL] !== undefined)
      throw new ClusterError(
        'TASK_UNTRUSTED',
        'NOT_SIGNED: this node runs signed commands only; a spec cannot be signed',
      )
    await policy.refresh()
    const { command, args } = task.container
    const asked = { image: null, command: [...command, ...args], wants: requestedRightsOf(task) }
    const ask = (files: Readonly<Record<string, string>>): Verdict =>
      admit(policy.repository(), { ...asked, files }, { zone: policy.zone ?? null }, policy.now())
    const first = ask({})
    const unknown = first.allowed ? [] : first.reasons.filter(({ code }) => code === 'FILE_UNKNOWN')
    const verdict = unknown.length === 0 ? first : ask(await hashFiles(unknown.map(({ subject }) => subject ?? '')))
    if (verdict.allowed) return
    throw new ClusterError('TASK_UNTRUSTED', `${verdict.reasons.map(formatDenial).join('; ')}${policy.failure()}`)
  }

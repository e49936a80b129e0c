import {
  ClusterError,
  createJoinRule,
  decodeTextFile,
  describeLeftByJobs,
  formatLabels,
  type JoinRuleAnswer,
  listJoinRules,
  removeJoinRule,
} from '@leastwise/contract'
import { quoteForShell } from '@leastwise/contract/system/quote-for-shell.ts'
import { type OperatorCommand, readStringOption } from '../../flags/command.ts'
import { buildRequest, defineCommand } from '../define-command.ts'

const formatNewRule = ({ name, audience, cluster, maxNodes }: JoinRuleAnswer): string =>
  [
    `The rule ${name} admits up to ${maxNodes} temporary workers. Their JWTs need the audience ${audience}`,
    `On each of them:\n  leastwise worker --data worker --join HOST:PORT --cluster ${quoteForShell(cluster)} --rule ${quoteForShell(name)} --jwt-file FILE`,
  ].join('\n\n')

const formatNewOperatorRule = ({ name, audience, cluster, zone, publishOnly }: JoinRuleAnswer): string =>
  [
    `The rule ${name} admits ${zone === undefined ? `${publishOnly ? 'publish-only' : 'read-only'} operators` : `operators of the zone ${zone}`}. Their JWTs need the audience ${audience}`,
    `Add to each command of a job:\n  --manager HOST:PORT --cluster ${quoteForShell(cluster)} --rule ${quoteForShell(name)} --jwt-file FILE`,
  ].join('\n\n')

function formatJobRights({ ownZoneOnly, publishOnly, readOnly }: JoinRuleAnswer): string {
  if (publishOnly) return 'publish-only'
  if (ownZoneOnly) return 'own-zone-only'
  return readOnly ? 'read-only' : 'operators'
}

const formatWarnings = (rules: readonly JoinRuleAnswer[]): string | null =>
  rules.flatMap(({ name, warnings = [] }) => warnings.map((text) => `warning for ${name}: ${text}`)).join('\n') || null

export const joinRuleCommands: readonly OperatorCommand[] = [
  defineCommand(createJoinRule, {
    name: 'join-rule create',
    summary: 'let workers join by a JWT of Kubernetes, GitHub Actions, GitLab or another OIDC issuer',
    ask: async (input, { given }) => {
      if (readStringOption(given, 'issuer') === undefined)
        throw new ClusterError('USAGE', 'the issuer is missing; give the claim iss of the JWTs with --issuer URL')
      const { readOptionFile } = await import('../../flags/file-flags.ts')
      const keys = readOptionFile(given, 'keys')
      if (keys === null) return buildRequest(createJoinRule, input)
      return buildRequest(createJoinRule, { ...input, keys: decodeTextFile(keys, 'the file that --keys names') })
    },
    show: (rule) => (rule.operator ? formatNewOperatorRule(rule) : formatNewRule(rule)),
    notice: (rule) => formatWarnings([rule]),
  }),
  defineCommand(listJoinRules, {
    name: 'join-rule ls',
    summary: 'list the join rules, with the audience and the digest that their workers need',
    show: (rules, { list }) =>
      list(
        [
          'NAME',
          'ISSUER',
          'CLAIMS',
          'ZONE',
          'NODES',
          'AUDIENCE',
          'CLUSTER',
          ...(rules.some(({ labels }) => labels) ? ['LABELS'] : []),
        ],
        rules.map((rule) => [
          rule.name,
          rule.issuer,
          formatLabels(rule.claims),
          rule.zone ?? '-',
          rule.operator ? formatJobRights(rule) : `${rule.nodes}/${rule.maxNodes}`,
          rule.audience,
          rule.cluster,
          ...(rules.some(({ labels }) => labels) ? [formatLabels(rule.labels) || '-'] : []),
        ]),
        'There are no join rules. To make one: leastwise help join-rule create',
      ),
    notice: formatWarnings,
  }),
  defineCommand(removeJoinRule, {
    name: 'join-rule rm',
    summary: 'remove a join rule and its nodes',
    show: ({ name, nodes }) => `removed ${name} with ${nodes} ${nodes === 1 ? 'node' : 'nodes'}`,
    notice: ({ left }) => (left === undefined ? null : describeLeftByJobs(left)),
  }),
]

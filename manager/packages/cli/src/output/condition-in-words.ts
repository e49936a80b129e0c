import type { Condition } from '@leastwise/contract'
import { quoteForShell } from '@leastwise/contract/system/quote-for-shell.ts'
import type { OutputStyle } from '../flags/command.ts'

type Style = Pick<OutputStyle, 'instant'>

const MAX_NAMED_READERS = 3

/** The conditions that many readers of one secret can have. */
const READER_KINDS: ReadonlySet<Condition['kind']> = new Set([
  'node-held-back',
  'sealed-value-refused',
  'task-held-back',
])

function describeOtherReaders(others: readonly Condition[]): string {
  if (others.length === 0) return ''
  const ids = others.slice(0, MAX_NAMED_READERS).map(({ taskId, nodeId }) => taskId ?? nodeId)
  return ` (The same goes for ${others.length} more: ${ids.join(', ')}${others.length > ids.length ? ', ...' : '.'})`
}

export const describeUnreachableLog = (why: string): string =>
  `The log cannot be reached (${why}): tasks go on, and nothing can be changed. Check the database of the log, and the network.`

/**
 * Describes a health condition in one line: what is affected, the effect, and the remedy.
 *
 * @param others - Names further readers. It goes between the sentences, because scripts match both ends of the line.
 */
export function describeHealthCondition(condition: Condition, { instant }: Style, others = ''): string {
  const { kind, secret = '-', version = '-', taskId = '-', nodeId = '-', zone, code, reason, from } = condition
  const why = [code, reason].filter((part) => part !== undefined && part !== '').join(': ') || '-'
  const since = instant(condition.since)
  switch (kind) {
    case 'log-unreachable':
      return describeUnreachableLog(why)
    case 'log-unwritable':
      return `The log takes no writes since ${since} (${why}). Tasks go on, but nothing can be changed, and no node can join.`
    case 'zone-not-ready':
      return `No worker${zone === undefined ? '' : ` of zone ${zone}`} can take tasks since ${since}. See: leastwise node ls`
    case 'engine-unreachable':
      return `The container engine of node ${nodeId} does not answer since ${since}. Tasks with an image go to other nodes. Start the engine.`
    case 'renewal-refused':
      return `Nodes of the join rule ${condition.rule ?? '-'}, such as ${nodeId}, cannot renew their certificates since ${since} (${why}). They stop within an hour.`
    case 'secret-stale':
      return `The secret ${secret} has not followed its source since ${since} (${why}). Tasks keep its last value.`
    case 'secret-expired':
      return `The value of the secret ${secret} expired at ${since}. Running tasks still have it. ${from === undefined ? 'Give it a new value' : `Check its source ${from}`}.`
    case 'task-held-back':
      return `Task ${taskId} on node ${nodeId} is held back from version ${version} of the secret ${secret} (${why}).${others} It keeps the value that it has.`
    case 'node-held-back':
      return `Node ${nodeId} holds a newer value of the secret ${secret} than version ${version}, because the log was restored.${others} It keeps that value until you ${from === undefined ? `run: leastwise secret update ${quoteForShell(secret)}` : `change it at ${from}`}`
    case 'sealed-value-refused':
      return `Node ${nodeId} refuses version ${version} of the sealed secret ${secret} since ${since}.${others} It keeps the value that it has, and gets none after a restart. Update each copy of trust/public, and run: leastwise secret seal --again ${quoteForShell(secret)} --trust DIR --zone ZONE`
    case 'trust-expiring': {
      const { role = 'timestamp', expiresAt = null } = condition
      return `The signed metadata (role ${role}) expires at ${instant(expiresAt)}. From then on, nodes start no signed work and open no sealed value. Run: leastwise trust renew DIR${role === 'timestamp' ? '' : ` ${quoteForShell(role)}`}`
    }
    case 'service-failing':
      return `The service ${condition.service ?? '-'} does not run as it should since ${since}: ${why}. See: leastwise service ls`
    case 'trust-stale':
      return `Node ${nodeId} cannot refresh the signed metadata since ${since} (${why}). It misses new and revoked work. Check its --trust-source, and: leastwise trust status DIR`
    default:
      // A manager of a later release may report kinds of health conditions that this release does not know.
      return `${String(kind)} since ${since} (${why})`
  }
}

/** Describes health conditions in lines. A secret that many nodes or tasks refuse for one reason gets one line. */
export function describeHealthConditions(conditions: readonly Condition[], style: Style): readonly string[] {
  const groups = new Map<Condition | string, [Condition, ...Condition[]]>()
  for (const one of conditions) {
    const { kind, secret, version, code, reason } = one
    const key = READER_KINDS.has(kind) ? JSON.stringify([kind, secret, version, code, reason]) : one
    const group = groups.get(key)
    if (group === undefined) groups.set(key, [one])
    else group.push(one)
  }
  return [...groups.values()].map(([first, ...others]) =>
    describeHealthCondition(first, style, describeOtherReaders(others)),
  )
}

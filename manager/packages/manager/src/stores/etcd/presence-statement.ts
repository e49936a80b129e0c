import { encodePlainData, readTypedFields } from '../../state/log/plain-data.ts'
import { type GroupedNodeAbilities, isGroupedNodeAbilities } from '../../state/nodes/shared-abilities.ts'
import { type FleetReport, readFleetReport } from '../../state/restores/fleet-reports.ts'
import { MAX_PRESENCE_BYTES } from '../shared/presence-limits.ts'
import { decodeLabelledStatement } from './admission-statement.ts'

/** A manager's list of its connected nodes. The manager signs the list with its node key. */
export interface PresenceStatement {
  readonly clusterId: string
  readonly managerId: string
  readonly nodes: readonly string[]
  /**
   * The nodes' host names, in the same order. A manager omits them if it has too many nodes for the size limit.
   */
  readonly hosts?: readonly string[]
  /**
   * What the nodes can run. A manager omits it if the statement is too large even without `hosts`.
   */
  readonly abilities?: GroupedNodeAbilities
  /** The time of the statement, in epoch milliseconds. A later statement replaces an earlier one. */
  readonly at: number
  /**
   * A unique name of the sending process, which begins with a timestamp. If two processes use the same manager
   * identity, the name of the older process sorts first.
   */
  readonly holder?: string
  /** The manager's version. */
  readonly version?: string
  /** What nodes have reported after a restore. It is omitted together with `hosts`. */
  readonly fleet?: FleetReport
}

const PRESENCE_STATEMENT_LABEL = 'leastwise-orchestrator presence v1'

/** The bytes of a statement that are reserved for the signature and the signer's certificates. */
const SIGNATURE_AND_CHAIN_RESERVED_BYTES = 16 * 1024

export function encodePresence(whole: PresenceStatement): Uint8Array {
  const { hosts: _hosts, fleet: _fleet, ...withoutHosts } = whole
  const { abilities: _abilities, ...bare } = withoutHosts
  for (const statement of [whole, withoutHosts]) {
    const bytes = encodePlainData([PRESENCE_STATEMENT_LABEL, statement])
    if (bytes.length <= MAX_PRESENCE_BYTES - SIGNATURE_AND_CHAIN_RESERVED_BYTES) return bytes
  }
  return encodePlainData([PRESENCE_STATEMENT_LABEL, bare])
}

const isStringArray = (value: unknown): value is readonly string[] =>
  Array.isArray(value) && value.every((each) => typeof each === 'string')

const isVersion = (value: unknown): value is string => typeof value === 'string' && /^[\w.+-]{1,64}$/.test(value)

export function decodePresence(bytes: Uint8Array): PresenceStatement | null {
  const said = decodeLabelledStatement(bytes, PRESENCE_STATEMENT_LABEL, MAX_PRESENCE_BYTES)
  const known = readTypedFields(said, { clusterId: 'string', managerId: 'string', at: 'number' })
  const { nodes, abilities, holder, hosts, version } = Object(said) as Readonly<Record<string, unknown>>
  if (known === null || !Number.isSafeInteger(known.at) || !isStringArray(nodes)) return null
  return {
    ...known,
    nodes,
    ...readFleetReport(said),
    ...(typeof holder === 'string' ? { holder } : {}),
    ...(isStringArray(hosts) ? { hosts } : {}),
    ...(isGroupedNodeAbilities(abilities) ? { abilities } : {}),
    ...(isVersion(version) ? { version } : {}),
  }
}

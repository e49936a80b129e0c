import { encodePlain, fieldsIn } from '../../../storage/plain-data.ts'
import { saidIn } from './admission-statement.ts'

/** A manager says which nodes are connected to it, under a signature of its node key. */
export interface PresenceStatement {
  readonly clusterId: string
  readonly managerId: string
  readonly nodes: readonly string[]
  /** The names of their machines, in the same order. Earlier releases leave them out, and so does a manager of more nodes than fit. */
  readonly hosts?: readonly string[]
  /** Epoch milliseconds; a later one takes the place of an earlier one. */
  readonly at: number
  /** The process that says so; of two with the identity of one manager the name of the earlier one sorts first. Earlier releases leave it out. */
  readonly holder?: string
}

const LABEL = 'leastwise-orchestrator presence v1'
/** Etcd takes 1.5 MiB in a request: some 35,000 nodes. */
export const MAX_PRESENCE_BYTES = 1024 * 1024

/** What a signature and its certificates take beside the statement. */
const SIGNATURE_BYTES = 16 * 1024

export function encodePresence({ hosts, ...statement }: PresenceStatement): Uint8Array {
  const whole = encodePlain([LABEL, { ...statement, ...(hosts === undefined ? {} : { hosts }) }])
  return whole.length <= MAX_PRESENCE_BYTES - SIGNATURE_BYTES ? whole : encodePlain([LABEL, statement])
}

const isTexts = (value: unknown): value is readonly string[] =>
  Array.isArray(value) && value.every((each) => typeof each === 'string')

export function decodePresence(bytes: Uint8Array): PresenceStatement | null {
  const said = saidIn(bytes, LABEL, MAX_PRESENCE_BYTES)
  const known = fieldsIn(said, { clusterId: 'string', managerId: 'string', at: 'number' })
  const { nodes, holder, hosts } = Object(said) as Readonly<Record<string, unknown>>
  if (known === null || !Number.isSafeInteger(known.at) || !isTexts(nodes)) return null
  return { ...known, nodes, ...(typeof holder === 'string' ? { holder } : {}), ...(isTexts(hosts) ? { hosts } : {}) }
}

import { nodeOf } from '@leastwise/identity'
import { secretByName, secretVersions } from '@leastwise/secrets'
import type { SecretReport, SecretRequest } from '@leastwise/swarm'
import { idForReader, MAX_READ_SECRETS, READER_PREFIX } from '../../contract/grantee.ts'
import { codeOf } from '../../errors.ts'
import { checkOneHolder } from '../nodes/two-holders.ts'
import type { ManagerParts } from '../ports/parts.ts'
import type { ClusterCommand, ClusterState } from '../state/cluster-state.ts'
import { entriesOf, findReader, grantFor, isReading, type NodeReader } from '../state/parts/grant-book.ts'
import { afterReport, EMPTY_HOLDING, isNewReport } from '../state/parts/holdings.ts'
import { readerReceipt, readersOn, validVersionsSent } from '../state/reader-commands.ts'

type Parts = Pick<ManagerParts, 'now' | 'store'>

const noteReader = (reader: NodeReader): ClusterCommand => ({
  part: 'grants',
  command: { type: 'reader-noted', reader },
})

export const newestVersion = ({ secrets }: ClusterState, secretId: string): number =>
  secretVersions(secrets, secretId)[0]?.valueVersion ?? 0

/** Whether a node still receives values of the secret, or has not reported that it wiped them. */
const isOpen = (reader: NodeReader): boolean => isReading(reader) || reader.holding.held.length > 0

/**
 * Returns the commands that end the reads of a node that was closed or restarted. The node had the values only in
 * memory.
 */
const endReaders = (state: ClusterState, readers: readonly NodeReader[], at: number): readonly ClusterCommand[] =>
  readers.flatMap((reader) => [
    ...reader.holding.held.flatMap(({ version }) => readerReceipt(state, reader, { at, state: 'wiped', version })),
    noteReader({
      ...reader,
      last: reader.last ?? newestVersion(state, reader.secretId),
      holding: { ...reader.holding, held: [] },
    }),
  ])

/**
 * Ends the reads that a node's previous process had started. Then no value goes to a process that has not asked for it,
 * and no rotation waits for the previous process. Returns null if there are no such reads.
 *
 * @param readerId - The id of the present process; undefined if it cannot read secrets without a task.
 */
export function endEarlierReaders(
  { store, now }: Parts,
  nodeId: string,
  readerId: string | undefined,
): (() => Promise<void>) | null {
  const earlier = (state: ClusterState): readonly NodeReader[] =>
    readersOn(state, nodeId).filter((reader) => reader.readerId !== readerId && isOpen(reader))
  if (earlier(store.state()).length === 0) return null
  return async () => {
    // A failed write is ignored, because a manager that cannot write still serves sessions. The node wipes any values
    // that were meant for its previous process.
    await store.commit((state) => endReaders(state, earlier(state), now())).catch(() => undefined)
  }
}

function idOfName({ secrets }: ClusterState, name: string): string | null {
  try {
    return secretByName(secrets, name)?.id ?? null
  } catch {
    // No secret has an invalid name.
    return null
  }
}

/** Decides a node's request for secrets. An unknown secret gets the same refusal as one that is not granted. */
function planRequest(state: ClusterState, nodeId: string, { readerId, names }: SecretRequest, at: number) {
  checkOneHolder(state, nodeId)
  const node = nodeOf(state.membership, nodeId)
  const commands: ClusterCommand[] = []
  const started = new Set<string>()
  const records = entriesOf(state.grants.readersByNode, nodeId).size
  // The exact count is needed only near the limit.
  const reading = records + names.length <= MAX_READ_SECRETS ? 0 : readersOn(state, nodeId).filter(isReading).length
  const refusals = names.map((name): string => {
    const secretId = idOfName(state, name)
    if (node === null || secretId === null || grantFor(state.grants, secretId, node) === null)
      return 'SECRET_NOT_GRANTED'
    const before = findReader(state.grants, secretId, nodeId)
    if (started.has(secretId) || (before?.readerId === readerId && isReading(before))) return ''
    const current = secretVersions(state.secrets, secretId).find((one) => one.state === 'current')
    if ((current?.expiresAt ?? Infinity) <= at) return 'SECRET_EXPIRED'
    if (reading + started.size >= MAX_READ_SECRETS) return 'NODE_FULL'
    started.add(secretId)
    const versions = validVersionsSent(state, { secretId, last: null })
    const first = Math.max(...versions)
    const starts = before?.first === first ? before.starts + 1 : 1
    const place = { nodeId, ...(node.zone === undefined ? {} : { zone: node.zone }) }
    const reader = { secretId, ...place, readerId, first, starts, last: null, holding: EMPTY_HOLDING }
    commands.push(
      noteReader(reader),
      ...versions.flatMap((version) => readerReceipt(state, reader, { at, state: 'granted', version })),
    )
    return ''
  })
  return { commands, refusals }
}

/** Answers a node's request for secrets. The values follow in its assignments. */
export async function answerRequest(
  { store, now }: Parts,
  nodeId: string,
  request: SecretRequest,
): Promise<readonly string[]> {
  const { readerId, names } = request
  if (!readerId.startsWith(READER_PREFIX) || readerId.length > 2 * READER_PREFIX.length + 16)
    return names.map(() => 'SECRET_NOT_GRANTED')
  // Another manager may have acknowledged the grant.
  await store.upToDate()
  if (names.length === 0) {
    const own = (reader: NodeReader): boolean => reader.readerId === readerId && isOpen(reader)
    await store.commit((state) => endReaders(state, readersOn(state, nodeId).filter(own), now()))
    return []
  }
  let plan = planRequest(store.state(), nodeId, request, now())
  try {
    if (plan.commands.length > 0)
      await store.commit((state) => {
        plan = planRequest(state, nodeId, request, now())
        return plan.commands
      })
    return plan.refusals
  } catch (error) {
    if (codeOf(error) !== 'CLUSTER_FULL') throw error
    return plan.refusals.map((refusal) => refusal || 'CLUSTER_FULL')
  }
}

/** Returns the commands for a node's reports about secrets that it reads itself. Other reports are ignored. */
export function readerReportCommands(
  state: ClusterState,
  nodeId: string,
  reports: readonly SecretReport[],
  at: number,
): readonly ClusterCommand[] {
  const changed = new Map<string, NodeReader>()
  const receipts = reports.flatMap(({ taskId, version, state: reached, at: nodeAt }) => {
    const secretId = taskId.slice(taskId.lastIndexOf('.') + 1)
    const reader = changed.get(secretId) ?? findReader(state.grants, secretId, nodeId)
    if (reader === null || taskId !== idForReader(reader.readerId, secretId) || reached === 'refused') return []
    const { holding } = reader
    const isHeld = holding.held.some((one) => one.version === version)
    const isPossible = reached === 'wiped' ? isHeld : isReading(reader) && version <= newestVersion(state, secretId)
    if (!isPossible || !isNewReport(holding, reached, version)) return []
    changed.set(secretId, { ...reader, holding: afterReport(holding, reached, { version, at }) })
    return readerReceipt(state, reader, { at, state: reached, version, nodeAt })
  })
  return [...receipts, ...[...changed.values()].map(noteReader)]
}

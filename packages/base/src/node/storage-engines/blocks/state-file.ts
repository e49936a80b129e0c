import { closeSync, constants, fsync, openSync, writeFile } from 'node:fs'
import { open, rm } from 'node:fs/promises'
import { promisify } from 'node:util'
import { createNotifier } from '../../../async/notifier.ts'
import { errorCodeOf } from '../../../coded-errors.ts'
import type { KeyWrapper } from '../../../ports.ts'
import { DURABLE_WRITES_FLAG, hasModeBits } from '../../platform.ts'
import { replaceAtomically } from '../../replace-atomically.ts'
import type { Block } from './open-block.ts'
import { createHeader, decodeStateFile, encodeRecord, type FileHeader } from './state-file-codec.ts'
import { type BlockState, MIN_GROWTH_BYTES, type StateRules, snapshotAfter } from './state-types.ts'

/** The end of the file, where the next record goes. */
interface FileEnd {
  readonly header: FileHeader
  readonly records: number
  /** The bytes that may be appended before the next snapshot. */
  readonly roomBytes: number
}

async function readIfPresent({ name, Refusal }: Block, path: string): Promise<string | null> {
  // A pipe in the place of the file must not block the reader.
  const flags = constants.O_RDONLY | constants.O_NOFOLLOW | constants.O_NONBLOCK
  const file = await open(path, flags).catch((error: unknown) => {
    if (errorCodeOf(error) === 'ENOENT') return null
    throw error
  })
  if (file === null) return null
  try {
    const found = await file.stat()
    if (!found.isFile() || hasModeBits(found, 0o077))
      throw new Refusal(
        'KEY_FILE_UNSAFE',
        `${name}.state is not an ordinary file of this user alone; run chmod 600 on it`,
      )
    return await file.readFile('latin1')
  } finally {
    await file.close()
  }
}

/**
 * Opens the file for each record. A descriptor that stayed open would go on writing to a deleted file. Opening and
 * closing do not wait for the disk, and take less time than a call on the thread pool.
 */
async function appendDurably(path: string, line: string): Promise<void> {
  const file = openSync(
    path,
    constants.O_WRONLY | constants.O_APPEND | constants.O_NOFOLLOW | constants.O_NONBLOCK | DURABLE_WRITES_FLAG,
  )
  try {
    await promisify(writeFile)(file, line)
    if (DURABLE_WRITES_FLAG === 0) await promisify(fsync)(file)
  } finally {
    closeSync(file)
  }
}

/** Opens the file `NAME.state` of a block, or creates it. */
export async function openStateFile<State, Event>(
  block: Block,
  rules: StateRules<State, Event>,
): Promise<BlockState<State, Event>> {
  const [path, temporary] = [block.pathOf('state'), block.pathOf('state.tmp')]
  let state = rules.initial
  /** Null while the end is unknown, as after a failed write. The next commit then replaces the file. */
  let end: FileEnd | null = null
  const changed = createNotifier()
  const versionFor = (events: readonly Event[]): number => (events.some(rules.needsVersion2 ?? (() => false)) ? 2 : 1)

  const apply = (events: readonly Event[]): void => {
    for (const event of events) state = rules.evolve(state, event)
  }
  const replace = async (events: readonly Event[], wrapper: KeyWrapper | null): Promise<void> => {
    end = null
    const header = await createHeader(block, wrapper, versionFor(events))
    const content = Buffer.from(`${header.line}\n${encodeRecord(header, 0, events)}`)
    await rm(temporary, { force: true })
    await replaceAtomically(path, temporary, [content])
    end = { header, records: 1, roomBytes: content.length + MIN_GROWTH_BYTES }
  }
  const append = async ({ header, records, roomBytes }: FileEnd, events: readonly Event[]): Promise<void> => {
    end = null
    const line = encodeRecord(header, records, events)
    await appendDurably(path, line)
    end = { header, records: records + 1, roomBytes: roomBytes - line.length }
  }

  await block.inTurn(async () => {
    const text = await readIfPresent(block, path)
    if (text === null) {
      const events = await rules.create()
      await replace(events, block.wrapper())
      apply(events)
      return
    }
    const { header, records, isComplete } = await decodeStateFile(block, text)
    for (const events of records) apply(events as readonly Event[])
    await rm(temporary, { force: true })
    const firstBytes = text.indexOf('\n', header.line.length + 1)
    if (isComplete)
      end = { header, records: records.length, roomBytes: 2 * firstBytes + MIN_GROWTH_BYTES - text.length }
    if (header.hasFormerKey) await replace(rules.snapshot(state), block.wrapper())
  })

  return {
    state: () => state,
    commit: async (decide) => {
      block.checkOpen()
      return await block.inTurn(async () => {
        const events = decide(state)
        if (events.length === 0) return state
        if (end !== null && end.roomBytes > 0 && end.header.version >= versionFor(events)) await append(end, events)
        else await replace([...rules.snapshot(state), ...events], block.wrapper())
        apply(events)
        changed.notify()
        return state
      })
    },
    rewrite: async (decide) =>
      await block.inTurn(async () => {
        const snapshot = snapshotAfter(rules, state, decide(state))
        await replace(snapshot, block.wrapper())
        state = rules.initial
        apply(snapshot)
        changed.notify()
      }),
    listen: changed.listen,
    currentUntil: () => Infinity,
    rewrap: async (wrapper) => await replace(rules.snapshot(state), wrapper),
  }
}

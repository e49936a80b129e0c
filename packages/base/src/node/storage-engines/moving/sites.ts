import { rm } from 'node:fs/promises'
import { replaceAtomically } from '../../replace-atomically.ts'
import { callStore } from '../blocks/call-store.ts'
import { encodeMarker, type MoveMarker, markerIn } from '../blocks/move-marker.ts'
import type { Block } from '../blocks/open-block.ts'
import { type PartedStore, storeInParts } from '../blocks/record-parts.ts'
import { readIfPresent } from '../blocks/state-file.ts'
import { createHeader, damaged, decodeStateFile, encodeStateFile, NEWEST_VERSIONS } from '../blocks/state-file-codec.ts'
import type { Store, StoredRecord } from '../blocks/store.ts'
import { isSnapshot, type OpenRecord, openRecord, sealEvents, sealSnapshot } from '../blocks/store-records.ts'

/** The storage of one block on one side of a move. A write that loses a race only updates `status`. */
export interface Site {
  readonly status: () => MoveMarker | { readonly kind: 'empty' | 'live' }
  /** Reads the storage again, and decrypts the state, also beside the marker `moved`. Only a store has `id`. */
  readonly read: () => Promise<{ readonly events: readonly unknown[]; readonly id?: string | undefined }>
  readonly mark: (marker: MoveMarker) => Promise<void>
  /** Atomically replaces the marker by a state. */
  readonly fill: (events: readonly unknown[], id: string) => Promise<void>
}

export async function siteInDirectory(block: Block): Promise<Site> {
  const [path, temporary] = [block.pathOf('state'), block.pathOf('state.tmp')]
  let bytes = await block.inTurn(async () => await readIfPresent(block, path))
  const write = async (pieces: readonly Buffer[]): Promise<void> =>
    await block.inTurn(async () => {
      await rm(temporary, { force: true })
      await replaceAtomically(path, temporary, pieces)
      bytes = await readIfPresent(block, path)
    })
  return {
    status: () => (bytes === null ? { kind: 'empty' } : (markerIn(bytes) ?? { kind: 'live' })),
    read: async () => {
      if (bytes === null) throw damaged(block)
      const start = markerIn(bytes)?.kind === 'moved' ? bytes.indexOf('\n') + 1 : 0
      return { events: (await decodeStateFile(block, bytes.subarray(start))).records.flat() }
    },
    mark: async (marker) => await write([encodeMarker(block.name, marker), bytes ?? Buffer.of()]),
    fill: async (events) => {
      const header = await createHeader(block, block.wrapper(), NEWEST_VERSIONS[block.name])
      await write(await encodeStateFile(header, events))
    },
  }
}

export async function siteInStore(block: Block, given: Store): Promise<Site> {
  const partMark = block.name === 'secrets' ? '' : `leastwise-${block.name} 3 part `
  const connect = (): PartedStore => storeInParts(callStore(block, given), () => damaged(block), partMark)
  const store = connect()
  let last = (await store.read(0)).at(-1)
  const lastIndex = (): number => last?.index ?? -1
  const append = async (next: StoredRecord): Promise<boolean> => {
    if (store.isOversized(next.record)) store.useParts()
    const isStored = await store.append(next)
    last = (await store.read(next.index)).at(-1)
    if (last !== undefined) return isStored
    throw new block.Refusal('STORE_FAILED', 'the store has refused or changed a record; test it with checkStore')
  }
  return {
    status: () => {
      const marker = last && markerIn(last.record)
      // Anyone can forge a marker. A fill behind a state would roll back the running servers unnoticed.
      if (marker && (marker.kind === 'moved' || lastIndex() === 0)) return marker
      return { kind: last === undefined ? 'empty' : 'live' }
    },
    read: async () => {
      // `store` remembers its own writes, so it would not show a record that the database has cut.
      const own = (await connect().read(0)).filter(({ record }) => markerIn(record)?.kind !== 'moved')
      if (!own.some(isSnapshot)) throw damaged(block)
      const opened: OpenRecord[] = []
      for (const stored of own.slice(own.findLastIndex(isSnapshot)))
        opened.push(await openRecord(block, opened.at(-1)?.position ?? null, stored))
      return { events: opened.flatMap(({ events }) => events), id: opened[0]?.position.id }
    },
    mark: async (marker) => void (await append({ index: lastIndex() + 1, record: encodeMarker(block.name, marker) })),
    fill: async (events, id) => {
      const snapshot = await sealSnapshot(block, { index: lastIndex(), id }, events, block.wrapper())
      // Each poll of a server repeats the last record, so that one must be small.
      if (await append(snapshot)) await append(sealEvents(snapshot.position, '[]'))
    },
  }
}

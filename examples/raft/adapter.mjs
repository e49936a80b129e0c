import {
  ConfState,
  Entry,
  EntryType,
  HardState,
  Snapshot,
  SnapshotMetadata,
} from '@coaty/consensus.raft/ported/raftpb/raft.pb.js'
import { ErrCompacted, ErrUnavailable } from '@coaty/consensus.raft/ported/storage.js'
import { decodeEvent, encodeEvent } from 'leastwise/raftlog/node'

// The members of the cluster are stored in the snapshot, beside the state.
const encodeSnapshot = (confState, state) => encodeEvent({ members: { ...confState }, state })
// A change of the members is an instance of a class. Its copy is plain data.
const encodeEntry = (type, data) =>
  encodeEvent({ type, data: type === EntryType.EntryNormal ? data : structuredClone(data) })

function snapshotOf({ snapshot }, voters) {
  const { members, state } = snapshot === null ? { members: { voters } } : decodeEvent(snapshot.data)
  const metadata = new SnapshotMetadata({
    index: snapshot?.index,
    term: snapshot?.term,
    confState: new ConfState(members),
  })
  return new Snapshot({ metadata, data: state })
}

/** The library's `storage`. `voters` are the ids of the first members. */
export const readsOf = (storage, voters) => ({
  InitialState: () => [new HardState(storage.hardState), snapshotOf(storage, voters).metadata.confState, null],
  FirstIndex: () => [storage.firstIndex, null],
  LastIndex: () => [storage.lastIndex, null],
  Snapshot: () => [snapshotOf(storage, voters), null],
  Term(index) {
    const term = storage.termAt(index)
    return term !== null ? [term, null] : [0, index < storage.firstIndex ? new ErrCompacted() : new ErrUnavailable()]
  },
  Entries(from, to, maxBytes) {
    if (from < storage.firstIndex) return [[], new ErrCompacted()]
    return [
      storage
        .entries(from, to, maxBytes)
        .map(({ index, term, data }) => new Entry({ index, term, ...decodeEvent(data) })),
      null,
    ]
  },
})

/** Stores a `Ready`. Send its messages and apply its entries afterwards. */
export async function saveReady(storage, { hardState, snapshot, entries }) {
  const { index, term, confState } = snapshot.metadata
  await storage.save({
    hardState: hardState.isEmptyHardState() ? null : { ...hardState, vote: hardState.vote || null },
    snapshot: snapshot.isEmptySnap() ? null : { index, term, data: encodeSnapshot(confState, snapshot.data) },
    entries: entries.map(({ index, term, type, data }) => ({ index, term, data: encodeEntry(type, data) })),
  })
}

/** Stores the state at `index`, and drops the entries up to there. */
export async function compactAt(storage, index, confState, state) {
  await storage.saveSnapshot({ index, data: encodeSnapshot(confState, state) })
  await storage.compact(index)
}

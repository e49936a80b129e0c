import { join } from 'node:path'
import { createLog, fileKeyStore, openRaftStorage } from 'leastwise/raftlog/node/parts'
import { clearWrapper } from 'leastwise/raftlog/parts'
import { expect, onTestFinished, test, vi } from 'vitest'
import { tempDir } from '../../../support/temp-dir.ts'

const data = new Uint8Array(12_345).fill(7)

/** Returns a function that lists the copies which a log has made of `data`. */
function watchCopies(): () => Uint8Array[] {
  const slice = vi.spyOn(Uint8Array.prototype, 'slice')
  onTestFinished(() => slice.mockRestore())
  return () => slice.mock.results.map(({ value }) => value as Uint8Array).filter(({ length }) => length === data.length)
}

test('a log copies each snapshot once, and wipes its copy', async () => {
  const place = { directory: join(tempDir(), 'log'), keys: fileKeyStore(join(tempDir(), 'keys')) }
  await using log = await createLog({ ...place, clusterId: 'c', logId: 'l', wrapper: clearWrapper })
  const [copies, snapshot] = [watchCopies(), { index: 1n, term: 1n, data }]
  await log.installSnapshot(snapshot)
  await log.saveSnapshot(snapshot)
  await log.rotateDek({ snapshot: () => snapshot })
  expect([data, ...copies()].map((bytes) => bytes.includes(7))).toEqual([true, false, false, false])
})

test('the log of a Raft storage does not copy the copy of the storage', async () => {
  await using storage = await openRaftStorage({ directory: join(tempDir(), 'raft') })
  const copies = watchCopies()
  await storage.save({ snapshot: { index: 1, term: 1, data } })
  await storage.saveSnapshot({ index: 1, data })
  expect([copies().length, storage.snapshot?.data[0]]).toEqual([0, 7])
})

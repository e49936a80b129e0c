import type { AnchorHead, RollbackAnchor } from 'leastwise/raftlog/parts'
import { beforeEach, describe, expect, it } from 'vitest'

/** A default head, with the fields that a test overrides. */
export const headAt = (count: bigint, more: Partial<AnchorHead> = {}): AnchorHead => ({
  clusterId: 'cluster-1',
  logId: 'node-1',
  epoch: 1,
  count,
  sequence: count,
  offset: Number(count) * 100,
  index: count * 2n,
  term: 1n,
  tag: new Uint8Array(16).fill(Number(count)),
  rings: [new Uint8Array(32).fill(1)],
  ...more,
})

/** The setup of an anchor under test. */
export interface AnchorUnderTest {
  readonly anchor: RollbackAnchor
  /** Opens the same stored state through another handle, as after a restart. */
  readonly again: () => RollbackAnchor
}

/** The contract of every {@link RollbackAnchor}. */
export function anchorContract(name: string, setUp: () => AnchorUnderTest): void {
  describe(`${name} keeps the contract of an anchor`, () => {
    let anchor: RollbackAnchor
    let again: () => RollbackAnchor
    beforeEach(() => {
      ;({ anchor, again } = setUp())
    })

    it('has no head at first', async () => {
      expect(await anchor.read()).toBeNull()
    })

    it('stores all fields of the last head, also across a restart', async () => {
      const first = headAt(1n)
      const second = headAt(2n, { rings: [new Uint8Array(32).fill(2), new Uint8Array(32).fill(3)] })
      await anchor.advance(first, null)
      await anchor.advance(second, first)
      expect(await anchor.read()).toEqual(second)
      expect(await again().read()).toEqual(second)
    })

    it('stores a copy of the head, so the caller cannot change it later', async () => {
      const head = headAt(1n)
      await anchor.advance(head, null)
      head.tag.fill(9)
      expect((await anchor.read())?.tag).toEqual(headAt(1n).tag)
    })

    it('accepts the same advance again, as after a lost answer', async () => {
      await anchor.advance(headAt(1n), null)
      await anchor.advance(headAt(1n), null)
      await anchor.advance(headAt(2n), headAt(1n))
      await anchor.advance(headAt(2n), headAt(1n))
      expect(await anchor.read()).toEqual(headAt(2n))
    })

    it('catches up after it has missed some heads or lost all of them', async () => {
      await anchor.advance(headAt(5n), headAt(4n))
      expect(await anchor.read()).toEqual(headAt(5n))
      await anchor.advance(headAt(9n), headAt(8n))
      expect(await again().read()).toEqual(headAt(9n))
    })

    it('refuses an advance whose previous head is not the stored head, and keeps the stored head', async () => {
      await anchor.advance(headAt(5n), null)
      await anchor.advance(headAt(6n), headAt(5n))
      const refused: readonly (readonly [AnchorHead, AnchorHead | null])[] = [
        [headAt(7n), null],
        [headAt(7n), headAt(5n)],
        [headAt(6n, { index: 99n }), headAt(5n)],
        [headAt(7n), headAt(6n, { index: 99n })],
        [headAt(3n), headAt(2n)],
      ]
      for (const [head, after] of refused) {
        await expect(anchor.advance(head, after)).rejects.toThrowCode('ANCHOR_CONFLICT')
      }
      expect(await anchor.read()).toEqual(headAt(6n))
    })

    it('accepts a new epoch only as the successor of the stored head', async () => {
      await anchor.advance(headAt(5n), null)
      await expect(anchor.advance(headAt(6n, { epoch: 2 }), headAt(4n))).rejects.toThrowCode('ANCHOR_CONFLICT')
      await anchor.advance(headAt(6n, { epoch: 2, sequence: 1n }), headAt(5n))
      expect((await anchor.read())?.epoch).toBe(2)
    })

    it('refuses the head of another log', async () => {
      await anchor.advance(headAt(1n), null)
      const other = headAt(2n, { logId: 'node-2' })
      await expect(anchor.advance(other, headAt(1n, { logId: 'node-2' }))).rejects.toThrowCode('LOG_FOREIGN')
      expect(await anchor.read()).toEqual(headAt(1n))
    })

    it('rejects with the reason of an aborted signal', async () => {
      const reason = new Error('enough')
      const signal = AbortSignal.abort(reason)
      await expect(anchor.read({ signal })).rejects.toBe(reason)
      await expect(anchor.advance(headAt(1n), null, { signal })).rejects.toBe(reason)
      expect(await anchor.read()).toBeNull()
    })
  })
}

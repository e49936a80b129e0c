// The file `service-evictions` of a worker that knows more evictions than the file takes.
import { parseClusterId, parseNodeId } from 'leastwise/identity'
import { systemDigest } from 'leastwise/identity/node'
import { decodeEvictionView } from 'leastwise/identity/parts'
import { describe, expect, it, vi } from 'vitest'
import { encodeServiceEvictions } from '../../../../blocks/machine/src/services/service-evictions.ts'
import {
  emptyEvictionSet,
  isNodeEvicted,
  withEvictions,
} from '../../../../blocks/membership/src/eviction/eviction-set.ts'
import { MAX_SECRET_BYTES } from '../../../../packages/secrets/src/limits.ts'
import { wrong } from '../support.ts'

const HOUR_MS = 3_600_000
const clusterId = parseClusterId('vfgkpn7tce3c9wfgy2q6c6l99')
const idOf = (index: number) => parseNodeId(String(index).padStart(25, '0'))

/** A thousand evictions expire in each hour. */
const evictionOf = (index: number) =>
  ({
    kind: 'node',
    nodeId: idOf(index),
    reason: 'unspecified',
    at: 0,
    until: Math.ceil(index / 1000) * HOUR_MS,
  }) as const

describe('the file service-evictions', () => {
  it('has the 40,000 evictions that last longest, at a start and after a further eviction', () => {
    const warn = vi.spyOn(process, 'emitWarning').mockReturnValue()
    const evictions = Array.from({ length: 41_000 }, (_, index) => evictionOf(index + 1))
    const view = { set: withEvictions(emptyEvictionSet, evictions) }
    const read = encodeServiceEvictions(wrong({ held: { clusterId, view } }))
    const readSet = () => decodeEvictionView(read(), clusterId, systemDigest).set
    const areEvicted = (...indexes: number[]) => indexes.map((index) => isNodeEvicted(readSet(), idOf(index), 0))

    expect(readSet().size).toBe(40_000)
    expect(read().length).toBeLessThanOrEqual(MAX_SECRET_BYTES)
    expect(areEvicted(1000, 1001, 41_000)).toEqual([false, true, true])
    expect(warn).toHaveBeenCalledOnce()

    view.set = withEvictions(view.set, [evictionOf(41_001)])
    expect(areEvicted(2000, 2001, 41_001)).toEqual([false, true, true])
  })
})

import { symlinkSync } from 'node:fs'
import { join } from 'node:path'
import { describe, expect, it } from 'vitest'
import { requires } from '../../../../test/support/probes.ts'
import { tempDir } from '../../../../test/support/temp-dir.ts'
import { createVerdictMemory } from '../../../packages/agent/src/trust/verdict-memory.ts'
import { mockDigestOf } from '../../support/mock-engine.ts'
import { imageOf, NAME, startCluster } from './container-bed.ts'

type Worker = Awaited<ReturnType<Awaited<ReturnType<typeof startCluster>>['addWorker']>>

describe('the checks before an old copy stops', requires('tmpfs'), () => {
  it.each<[string, (worker: Worker) => unknown, string]>([
    [
      "the worker's disk is full",
      ({ directory }) => {
        symlinkSync('/dev/full', join(directory, 'space-check'))
      },
      'is full',
    ],
    ["the engine's disk is full", ({ engine }) => (engine.createError = 'no space left on device'), 'no space left'],
    [
      'the image is for another platform',
      ({ engine }) => engine.imageFields.set(imageOf('second'), { Os: 'linux', Architecture: 's390x' }),
      'platform linux/s390x',
    ],
  ])('an update stops without a signal to the old copy if %s', async (_, spoil, reason) => {
    const { addWorker, apply, settled, push, running } = await startCluster()
    const worker = await addWorker()
    await apply()
    await settled()
    const [first] = running()
    spoil(worker)
    push('2', 'second')
    await apply({ image: `${NAME}:2` })
    await expect(settled()).rejects.toThrow(reason)
    expect([[...worker.engine.containers.values()], first!.signals]).toEqual([[first], []])
  })
})

describe('a restart whose pull fails', requires('tmpfs'), () => {
  it('the restart stops, although the engine still has an image of the tag', async () => {
    const { manager, addWorker, apply, settled, running } = await startCluster()
    const { engine } = await addWorker()
    await apply({ monitorMs: 200 })
    await settled()
    const before = running()
    engine.images.set(`${NAME}:1`, {})
    engine.registry.clear()
    await manager.services.restart('db')
    await expect(settled()).rejects.toThrow('IMAGE_UNAVAILABLE')
    expect(running()).toEqual(before)
  })

  it("the restart succeeds for an image that was built on the worker's machine", async () => {
    const { manager, addWorker, apply, settled } = await startCluster()
    const { engine } = await addWorker()
    for (const reference of [`${NAME}:built`, mockDigestOf(`${NAME}:built`)]) engine.images.set(reference, {})
    await apply({ image: `${NAME}:built`, monitorMs: 200 })
    await settled()
    await manager.services.restart('db')
    expect((await settled()).revision).toBe(2)
  })
})

describe("a worker's memory of signatures", () => {
  it('the tries of one update do not push out the former version, and a later update does', async () => {
    const directory = tempDir()
    const remember = async (image: string, fallback?: number): Promise<void> => {
      const update = fallback === undefined ? {} : { fallback }
      await createVerdictMemory(directory).remember({ service: 'db', image, roles: [], keys: null, ...update })
    }
    const isKnown = async (image: string) => (await createVerdictMemory(directory).recall('db', image)).length > 0
    await remember('good')
    for (const image of ['good', 'a', 'b', 'c', 'd']) await remember(image, 1)
    expect(await Promise.all(['good', 'b', 'c', 'd'].map(isKnown))).toEqual([true, false, true, true])
    for (const image of ['e', 'f', 'g']) await remember(image, 6)
    expect(await Promise.all(['good', 'd'].map(isKnown))).toEqual([false, true])
  })
})

import { systemClock as clock } from 'leastwise/identity/node'
import { expect, it, onTestFinished } from 'vitest'
import { openTmpfsMount } from '../../../../../packages/secrets/src/node/tmpfs/tmpfs-mount.ts'
import { freshRoot } from '../../../../../test/packages/secrets/node/tmpfs-root.ts'
import { requires } from '../../../../../test/support/probes.ts'
import { CONTAINER_OWNER_LABELS, containerNameOf } from '../../../../packages/runner/src/containers/container-config.ts'
import { connectContainerEngine } from '../../../../packages/runner/src/containers/container-runtime.ts'
import { wireTask } from '../../../cluster/support/signed-work-support.ts'
import { MockContainer, MockEngine, mockDigestOf } from '../../../support/mock-engine.ts'

async function startEngine() {
  const [engine, image, { signal }] = [await MockEngine.start(), 'registry.test/db:1', new AbortController()]
  engine.registry.set(image, mockDigestOf('db'))
  const prepare = async (slot: number) => {
    const options = { socket: engine.socket, volumes: ['db=/data'] }
    const open = await connectContainerEngine(options, { announce: () => undefined, clock, signal })
    const mount = openTmpfsMount(freshRoot())
    onTestFinished(mount[Symbol.dispose])
    const runtime = await open(`node${slot}`, mount)
    onTestFinished(runtime.close)
    const task = wireTask({ image }, { id: `task${slot}`, serviceName: 'db', slot })
    return await runtime.prepare(task, { image, isImageOfService: true }, signal)
  }
  return { engine, prepare }
}

it(
  'of two workers on one engine that start a replica at the same moment, one gets the volume',
  requires('tmpfs'),
  async () => {
    const { engine, prepare } = await startEngine()
    const prepared = [await prepare(1), await prepare(2)]
    let starts = 0
    engine.onStart = () => void (starts += 1)
    const results = await Promise.allSettled(prepared.map(async ({ start }) => await start()))
    for (const container of engine.containers.values()) container.exit(0)
    for (const result of results) if (result.status === 'fulfilled') await result.value.exited
    expect(starts).toBe(1)
    expect(results.filter(({ status }) => status === 'rejected')).toMatchObject([
      { reason: { code: 'CONTAINER_REFUSED' } },
    ])
  },
)

it(
  'a container that a killed worker never started blocks its volume for only a minute',
  requires('tmpfs'),
  async () => {
    const { engine, prepare } = await startEngine()
    const first = await (await prepare(1)).start()
    const container = await engine.containerOf('task1')
    container.exit(0)
    await first.exited
    const run = '000000000000'
    const name = containerNameOf('task1', run)
    const Labels = { ...container.config.Labels, [CONTAINER_OWNER_LABELS.run]: run }
    const left = new MockContainer({ ...container.config, Labels })
    engine.containers.set(name, left)

    left.createdAt = clock.now() / 1000
    await expect((await prepare(2)).start()).rejects.toThrow('another copy uses the volume')
    left.createdAt -= 61
    const next = await (await prepare(3)).start()
    expect(engine.requests).toContain(`DELETE /containers/${name}?v=1 `)
    for (const running of engine.containers.values()) running.exit(0)
    await next.exited
  },
)

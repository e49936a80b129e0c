import { readFileSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import type { Task } from 'leastwise/swarm'
import { describe, expect, it, onTestFinished } from 'vitest'
import { createSealingZone } from '../../../../test/blocks/trust/sealing-support.ts'
import { manifestOf, sha256Of, startRegistry } from '../../../../test/support/image-registry.ts'
import { manualClock } from '../../../../test/support/manual-clock.ts'
import { requires } from '../../../../test/support/probes.ts'
import { tempDir } from '../../../../test/support/temp-dir.ts'
import { createSignedTaskAdmission } from '../../../packages/agent/src/trust/admission.ts'
import { toPublicError } from '../../../packages/contract/src/errors.ts'
import { SEALED_LABEL } from '../../../packages/contract/src/labels.ts'
import { connectContainerEngine } from '../../../packages/runner/src/containers/container-runtime.ts'
import { prepareContainer } from '../../../packages/runner/src/containers/prepare-container.ts'
import { openSecretsTmpfs } from '../../../packages/runner/src/mounts/mount.ts'
import { secretFile, wireTask } from '../../cluster/support/signed-work-support.ts'
import { MockEngine } from '../../support/mock-engine.ts'

const SAMPLE = new URL('../../vectors/cluster/sealed-volume.json', import.meta.url)
const SEALED = { zone: 'pay', sealed: { db: 'db' } }
const REFUSAL = /^NOT_SIGNED: an image with sealed secrets .* --zone pay --service store$/

const MANIFESTS: Readonly<Record<string, string>> = { 1: manifestOf(1), 2: manifestOf(2) }

const digestOf = (tag: string): string => `sha256:${sha256Of(MANIFESTS[tag.slice(-1)]!)}`

/** Opens a worker with volumes for `store` and `cache`. The image `db:1` has sealed secrets, and no service. */
async function openWorker() {
  const [{ publisher, verified }, engine, directory] = [await createSealingZone(), await MockEngine.start(), tempDir()]
  const { host } = await startRegistry(MANIFESTS)
  const imageOf = (tag: string): string => `${host}/${tag}@${digestOf(tag)}`
  /** The copy of a service, as a manager sends it. */
  const copyOf = (tag: string, { serviceName = 'store', isSealed = false, command = [] as string[] } = {}): Task => {
    const secrets = isSealed ? { secrets: [secretFile('db', 'db')], labels: { [SEALED_LABEL]: '["db"]' } } : {}
    return wireTask({ image: imageOf(tag), command, ...secrets }, { serviceName, slot: 1 })
  }
  const sign = async (name: string, tag: string, more: object = {}): Promise<void> => {
    engine.registry.set(`${host}/${tag.replace(/\d$/, digestOf(tag))}`, digestOf(tag))
    await publisher.sign({ [name]: { image: `${host}/${tag}`, ...more } })
  }
  await sign('bill', 'db:1', SEALED)
  await sign('tool', 'tool:1')
  const [outer, { signal }] = [openSecretsTmpfs(`test-volumes-${process.pid}`), new AbortController()]
  const open = await connectContainerEngine(
    { socket: engine.socket, volumes: ['store=/data', 'cache=/data'] },
    { announce: () => undefined, clock: manualClock(), signal },
  )
  const containers = await open('node', outer)
  onTestFinished(async () => {
    containers.close()
    await outer.remove()
  })
  /** Each call has an admission of its own, as after a restart of the worker. */
  const prepare = async (task: Task) => {
    const repository = await verified()
    const policy = {
      zone: 'pay',
      now: Date.now,
      repository: () => repository,
      failure: () => '',
      addSource: async () => undefined,
    }
    const idle = { refresh: async () => await Promise.resolve(), follow: () => undefined, admitsManager: () => false }
    const admitted = await createSignedTaskAdmission({ ...policy, ...idle }, undefined, directory)(task)
    await prepareContainer(task, { containers, admitted, post: () => undefined, signal })
    return admitted
  }
  const outcome = async (task: Task): Promise<string> =>
    await prepare(task).then(
      () => 'prepared',
      (error: unknown) => toPublicError(error).message,
    )
  return { host, copyOf, sign, prepare, outcome, record: join(directory, 'sealed-volumes/store.json') }
}

describe('a malicious manager and the volume of an image with sealed secrets', requires('tmpfs'), () => {
  it('cannot give that volume to another signed image', async () => {
    const { copyOf, sign, prepare, outcome } = await openWorker()
    const waiting = await prepare(copyOf('tool:1'))
    await prepare(copyOf('db:1', { isSealed: true }))
    await expect(waiting.checkStart()).rejects.toThrow(REFUSAL)
    await sign('zoned', 'zoned:1', { zone: 'pay' })
    await sign('report', 'report:1', SEALED)
    await sign('rescue', 'db:1', { zone: 'pay', command: ['dump'] })
    for (const task of [
      copyOf('tool:1'),
      copyOf('zoned:1'),
      copyOf('report:1', { isSealed: true }),
      copyOf('db:1', { command: ['dump'] }),
    ])
      expect(await outcome(task)).toMatch(REFUSAL)
    await sign('anywhere', 'test:1', { service: 'store' })
    expect(await outcome(copyOf('test:1'))).toMatch(REFUSAL)
    expect(await outcome(copyOf('tool:1', { serviceName: 'cache' }))).toBe('prepared')
  })

  it('can run another tag, another image under the same name, and an image that is signed for the service', async () => {
    const { copyOf, sign, prepare } = await openWorker()
    await prepare(copyOf('db:1', { isSealed: true }))
    await sign('next', 'db:2', SEALED)
    await prepare(copyOf('db:2', { isSealed: true }))
    await sign('next', 'fork:1', SEALED)
    await prepare(copyOf('fork:1', { isSealed: true }))
    await sign('tool', 'tool:1', { zone: 'pay', service: 'store' })
    await expect(prepare(copyOf('tool:1'))).resolves.toBeDefined()
  })

  it('gains nothing from a record of release 0.5, or from a damaged one', async () => {
    const { host, copyOf, prepare, outcome, record } = await openWorker()
    const sealed = copyOf('db:1', { isSealed: true })
    await prepare(sealed)
    const sample = readFileSync(SAMPLE, 'utf8').replace('registry.test/shop', host)
    expect(JSON.parse(readFileSync(record, 'utf8'))).toEqual(JSON.parse(sample))
    writeFileSync(record, sample)
    expect([await outcome(sealed), await outcome(copyOf('tool:1'))]).toEqual([
      'prepared',
      expect.stringMatching(REFUSAL),
    ])
    for (const damaged of ['', 'null', '{"version":2}']) {
      writeFileSync(record, damaged)
      for (const task of [sealed, copyOf('tool:1')]) expect(await outcome(task)).toMatch(REFUSAL)
    }
  })
})

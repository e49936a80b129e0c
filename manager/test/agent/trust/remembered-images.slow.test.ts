import { copyFileSync, readFileSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import type { ContainerSpec, Task } from 'leastwise/swarm'
import { describe, expect, it } from 'vitest'
import { manifestOf, sha256Of, startRegistry } from '../../../../test/support/image-registry.ts'
import { tempDir } from '../../../../test/support/temp-dir.ts'
import { createVerdictMemory } from '../../../packages/agent/src/trust/verdict-memory.ts'
import { toPublicError } from '../../../packages/contract/src/errors.ts'
import { openSignedWork, secretFile, wireTask } from '../../cluster/support/signed-work-support.ts'

const [TEN, ELEVEN] = [manifestOf(10), manifestOf(11)]
const cosign = JSON.parse(
  readFileSync(new URL('../../../../test/vectors/trust/cosign.json', import.meta.url), 'utf8'),
) as {
  readonly manifests: Readonly<Record<string, string>>
  readonly blobs: Readonly<Record<string, string>>
  readonly keys: { readonly p256: string }
}

async function openWorker() {
  const [signed, directory] = [await openSignedWork(), tempDir()]
  /** Starts a copy on a worker that has just been restarted. Returns `started`, or the refusal. */
  const start = async (container: Partial<ContainerSpec>, more: Partial<Task> = {}, at = directory): Promise<string> =>
    await signed
      .admissionIn(at)(wireTask(container, { serviceName: 'db', slot: 1, ...more }))
      .then(async (admitted) => {
        await admitted.checkStart()
        await admitted.checkRenewal()
        return (await admitted.isImageOfService()) ? 'started' : 'started without its name'
      })
      .catch((error: unknown) => toPublicError(error).message)
  return { ...signed, directory, start }
}

async function runTenAndSignEleven() {
  const [registry, worker] = [await startRegistry({ 10: TEN, 11: ELEVEN }), await openWorker()]
  const name = `${registry.host}/mariadb`
  const secrets = [secretFile('password', 'password')]
  await worker.publisher.sign({ db: { image: `${name}:10`, secrets: { password: 'password' } } })
  expect(await worker.start({ image: `${name}:10`, secrets })).toBe('started')
  await worker.publisher.sign({ db: { image: `${name}:11` } })
  return { ...worker, registry, name, ten: { image: `${name}:10@sha256:${sha256Of(TEN)}`, secrets } }
}

describe("a worker's memory of verified images", () => {
  it('a copy restarts with its digest after its name was signed anew, after a push, and while the registry is away', async () => {
    const { start, ten, registry, publisher, name } = await runTenAndSignEleven()
    await publisher.sign({ db: { image: `${name}:11`, env: { A: 'b' } } })
    registry.manifests.set('10', ELEVEN)
    registry.state.isDown = true
    expect(await start(ten)).toBe('started')
  })

  it('a manager cannot use the former signature on another worker, for another service or task, or with other fields', async () => {
    const { start, ten } = await runTenAndSignEleven()
    expect(await start(ten, {}, tempDir())).toContain('NOT_SIGNED')
    expect(await start(ten, { serviceName: 'other' })).toContain('NOT_SIGNED')
    expect(await start(ten, { slot: 0 })).toContain('NOT_SIGNED')
    for (const more of [{ command: ['sh'] }, { env: ['A=b'] }, { secrets: [...ten.secrets, secretFile('a', 'a')] }])
      expect(await start({ ...ten, ...more })).toContain('NOT_SIGNED')
  })

  it('a revocation stops restarts, also if the name is signed again before the worker hears of it', async () => {
    const { start, ten, publisher, name } = await runTenAndSignEleven()
    await publisher.sign({ db: null })
    await publisher.sign({ db: { image: `${name}:11` } })
    expect(await start(ten)).toContain('NOT_SIGNED')
  })

  it('a stricter policy and a damaged file stop restarts', async () => {
    const { start, ten, publisher, directory } = await runTenAndSignEleven()
    await publisher.setPolicy({ rules: [{ signers: ['targets'], may: {} }] })
    expect(await start(ten)).not.toBe('started')
    await publisher.setPolicy({ rules: [{ signers: ['targets'] }] })
    expect(await start(ten)).toBe('started')
    writeFileSync(join(directory, 'verified-images.json'), '{"version":1,"verd')
    expect(await start(ten)).toContain('NOT_SIGNED')
  })

  it('a copy with a signature of cosign restarts while the registry is away, until the worker has seen it deleted', async () => {
    const [registry, { start, publisher }] = [await startRegistry(cosign.manifests, cosign.blobs), await openWorker()]
    const [name, digest] = [`${registry.host}/shop/app`, sha256Of(cosign.manifests['text']!)]
    await publisher.setPolicy({ rules: [{ names: [`${name}:text`], signers: [cosign.keys.p256] }] })
    expect(await start({ image: `${name}:text` })).toBe('started')
    const pinned = { image: `${name}:text@sha256:${digest}` }
    expect(await start(pinned, {}, tempDir())).toBe('started')
    registry.manifests.set('text', ELEVEN)
    expect(await start(pinned)).toBe('started')
    registry.state.isDown = true
    expect([await start(pinned), await start(pinned, {}, tempDir())]).toEqual([
      'started',
      expect.stringContaining('cannot be asked'),
    ])
    registry.state.isDown = false
    registry.manifests.delete(`sha256-${digest}.sig`)
    expect(await start(pinned)).not.toBe('started')
    registry.state.isDown = true
    expect(await start(pinned)).toContain('cannot be asked')
  })

  it('the file that release 0.4 wrote can be read', async () => {
    const directory = tempDir()
    copyFileSync(
      new URL('../../vectors/cluster/verified-images.json', import.meta.url),
      join(directory, 'verified-images.json'),
    )
    const image = `registry.example/mariadb:10@sha256:${sha256Of(TEN)}`
    expect(await createVerdictMemory(directory).recall('db', image)).toMatchObject([
      { roles: [{ name: 'db', role: 'targets' }] },
    ])
  })

  it('the file that release 0.5 wrote in an unfinished update can be read', async () => {
    const directory = tempDir()
    copyFileSync(
      new URL('../../vectors/cluster/verified-images-0.5.json', import.meta.url),
      join(directory, 'verified-images.json'),
    )
    const image = `registry.example/mariadb:10@sha256:${sha256Of(TEN)}`
    expect(await createVerdictMemory(directory).recall('db', image)).toMatchObject([{ fallback: 2 }])
  })
})

import { describe, expect, it } from 'vitest'
import { tmpfsMissing } from '../../secrets/tmpfs-root.ts'
import { imageOf, NAME, startCluster } from './container-bed.ts'

const volumes = ['db=/var/lib/db']
const declaring = (...paths: readonly string[]) => ({ Volumes: Object.fromEntries(paths.map((path) => [path, {}])) })

describe.skipIf(tmpfsMissing() !== null)('the VOLUMEs of an image', () => {
  it('a VOLUME below a kept path is a subdirectory of the kept volume', async () => {
    const { addWorker, apply, settled, running } = await startCluster()
    const { engine } = await addWorker({ volumes })
    engine.images.set(imageOf('first'), declaring('/var/lib/db/data/', '/var/lib/db', '/var/lib/db2'))
    await apply()
    await settled()
    expect(running()[0]!.config.HostConfig?.['Binds']).toEqual(['/volumes/leastwise-db/data:/var/lib/db/data'])
    expect([engine.containers.size, [...engine.volumes.keys()]]).toEqual([1, ['leastwise-db']])
  })

  it('a VOLUME whose path in the kept volume leads through a symbolic link is refused', async () => {
    const { addWorker, apply, reason, running } = await startCluster()
    const { engine } = await addWorker({ volumes })
    engine.images.set(imageOf('first'), declaring('/var/lib/db/link/data'))
    engine.fileModes.set('link', 2 ** 27 + 0o777)
    await apply()
    await reason('link is not a directory')
    expect([running(), engine.requests.join().includes('Binds')]).toEqual([[], false])
  })

  it('if the kept path misses all VOLUMEs, each copy gets the same named volume for them', async () => {
    const { manager, addWorker, apply, settled, running } = await startCluster()
    const { engine } = await addWorker({ volumes: ['db=/var/lib/typo'] })
    engine.images.set(imageOf('first'), declaring('/var/lib/db'))
    await apply()
    await settled()
    const mounts = () => running()[0]!.config.HostConfig?.Mounts.slice(2)
    const before = mounts()
    expect(before).toMatchObject([{ Type: 'volume', Target: '/var/lib/db' }])
    await manager.services.restart('db')
    await settled()
    expect(mounts()).toEqual(before)
  })

  it('an update stops before the old copy does, if the new image has moved its VOLUME out of the kept path', async () => {
    const { addWorker, apply, settled, push, running } = await startCluster()
    const { engine } = await addWorker({ volumes })
    engine.images.set(imageOf('first'), declaring('/var/lib/db'))
    engine.images.set(imageOf('moved'), declaring('/var/lib'))
    engine.images.set(imageOf('more'), declaring('/var/lib/db', '/tmp'))
    for (const content of ['moved', 'more']) push(content, content)
    await apply()
    await settled()
    const before = running()
    await apply({ image: `${NAME}:moved` })
    await expect(settled()).rejects.toThrow('VOLUME at /var/lib, and would leave the volume at /var/lib/db unused')
    expect(running()).toEqual(before)
    await apply({ image: `${NAME}:more` })
    await settled()
  })
})

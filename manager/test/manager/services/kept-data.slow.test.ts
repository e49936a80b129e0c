import { describe, expect, it } from 'vitest'
import { requires } from '../../../../test/support/probes.ts'
import { collectWarnings } from '../../../../test/support/warnings.ts'
import { imageOf, NAME, startCluster } from './container-bed.ts'

const volumes = ['db=/var/lib/db']
const declaring = (...paths: readonly string[]) => ({ Volumes: Object.fromEntries(paths.map((path) => [path, {}])) })

describe('the VOLUMEs of an image', requires('tmpfs'), () => {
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

  it('the hint for a VOLUME quotes its path for the shell', async () => {
    const warnings = collectWarnings('LEASTWISE_CONTAINER')
    const { addWorker, apply, settled } = await startCluster()
    const { engine } = await addWorker({ volumes })
    engine.images.set(imageOf('first'), declaring('/data;echo heron'))
    await apply()
    await settled()
    expect(warnings().join()).toMatch(/give --container-volume 'db=[\w.-]+:\/data;echo heron'/)
  })

  it('a copy does not start empty after a wrong path is corrected, until its files are moved or named', async () => {
    const { addWorker, apply, settled, reason, running } = await startCluster()
    const typo = 'db=/var/lib/typo'
    const { engine, close, open } = await addWorker({ volumes: [typo] })
    engine.images.set(imageOf('first'), declaring('/var/lib/db'))
    await apply()
    await settled()
    const { Source: name } = running()[0]!.config.HostConfig!.Mounts.at(-1)!
    await close()
    const corrected = await open({ volumes })
    await reason(`the files of /var/lib/db are in the volume ${name}`)
    expect(running()).toEqual([])
    await corrected.close()
    await open({ volumes: [typo, `db=${name}:/var/lib/db`] })
    expect((await settled()).running).toBe(1)
  })

  it.each(['db=/var/lib/db', 'db=/typo'])(
    'with %s, an update stops before the old copy does, if the new image has moved its VOLUME out of the kept path',
    async (option) => {
      const { addWorker, apply, settled, push, running } = await startCluster()
      const { engine } = await addWorker({ volumes: [option] })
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
    },
  )
})

describe('the identity of a volume', requires('tmpfs'), () => {
  it('a service waits while its volume is missing or another one, until the volume is back or forgotten', async () => {
    const { manager, addWorker, apply, settled, reason, running } = await startCluster()
    const { engine, id, close, open } = await addWorker({ volumes })
    await apply()
    await settled()
    const labels = engine.volumes.get('leastwise-db')!
    await close()
    engine.volumes.clear()
    const again = await open({ volumes })
    await reason(`its volume on the node ${id} is missing`)
    expect([running(), engine.volumes.size]).toEqual([[], 0])
    engine.volumes.set('leastwise-db', labels)
    await settled()

    await again.close()
    engine.volumes.set('leastwise-db', null)
    await open({ volumes })
    await reason(`service forget-volume db ${id}`)
    await manager.services.forgetVolume('db', id)
    expect((await settled()).volumeNodeIds).toEqual([id])
  })

  it('a copy does not restart on a new volume if its volume is deleted in the moment of a crash', async () => {
    const { addWorker, apply, settled, reason, running } = await startCluster()
    const { engine } = await addWorker({ volumes })
    await apply({ monitorMs: 500 })
    await settled()
    engine.volumes.clear()
    running()[0]!.exit(1)
    await reason('its volume on the node')
    expect([running(), engine.volumes.size]).toEqual([[], 0])
  })

  it('a volume without a label is adopted, and a further volume does not stop the service', async () => {
    const { addWorker, apply, settled } = await startCluster()
    const { engine, close, open } = await addWorker({ volumes })
    engine.volumes.set('leastwise-db', null)
    await apply()
    await settled()
    await close()
    await open({ volumes: [...volumes, 'db=logs:/logs'] })
    expect([(await settled()).running, engine.volumes.get('leastwise-db')]).toEqual([1, null])
  })

  it('a service that is created again waits for the volume that it has used last, and not for a spare one', async () => {
    const { manager, addWorker, apply, settled, reason, running } = await startCluster()
    const first = await addWorker({ volumes })
    await apply()
    await settled()
    const second = await addWorker({ volumes })
    await apply({ replicas: 2 })
    await settled()
    // The copy in slot 1 is the one that goes, because its node is away.
    await first.close()
    await apply()
    await settled()
    await manager.services.remove('db')
    await second.close()
    await first.open({ volumes })
    await apply()
    await reason(`its data is on the node ${second.id}, which is away`)
    expect(running()).toEqual([])
    await second.open({ volumes })
    expect((await settled()).tasks).toMatchObject([{ nodeId: second.id }])
  })
})

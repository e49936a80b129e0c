import { describe, expect, it } from 'vitest'
import { manualClock } from '../../../../../test/support/manual-clock.ts'
import { requires } from '../../../../../test/support/probes.ts'
import { createEngineApi } from '../../../../packages/runner/src/containers/engine/engine-api.ts'
import {
  createVolumeReservations,
  grantVolumes,
  parseVolumes,
} from '../../../../packages/runner/src/containers/volumes/container-volumes.ts'
import { wireTask } from '../../../cluster/support/signed-work-support.ts'
import { MockContainer, MockEngine } from '../../../support/mock-engine.ts'

describe('the volumes of a worker', () => {
  it('a volume has the name of its service, unless the option gives another', () => {
    expect(parseVolumes([' db=/var//lib/my sql/ ', 'db=old_logs:/logs'])).toEqual([
      { service: 'db', name: 'leastwise-db', path: '/var/lib/my sql' },
      { service: 'db', name: 'old_logs', path: '/logs' },
    ])
  })

  it.each([
    [['/data']],
    [['db=data']],
    [['DB=/data']],
    [['db=/srv/db:/data']],
    [['db=/']],
    [['db=/data/../run/secrets/x']],
    [['db=/a', 'db=/b']],
    [['db=one:/a', 'db=two:/a']],
    [['db=/a', 'web=leastwise-db:/a']],
    [Array.from({ length: 65 }, (_, at) => `db${at}=/a`)],
  ])('the option is refused: %#', (texts) => {
    expect(() => parseVolumes(texts)).toThrowCode('USAGE')
  })

  it('a manager cannot give the volume to an image that is signed for another service', () => {
    const copy = wireTask({}, { serviceName: 'db', slot: 1 })
    expect(() => grantVolumes(parseVolumes(['db=/a']), copy, false)).toThrowCode('TASK_UNTRUSTED')
  })

  it(
    'a manager cannot start two copies on one volume, also through two workers of one engine',
    requires('POSIX'),
    async () => {
      const engine = await MockEngine.start()
      const reserve = createVolumeReservations(createEngineApi(engine.socket, manualClock()), 'owner')
      const [volumes, { signal }] = [parseVolumes(['db=/a']), new AbortController()]
      const HostConfig = { Mounts: [{ Source: 'leastwise-db' }] }
      engine.containers.set('backup', new MockContainer({ Labels: {}, HostConfig }))
      const first = await reserve(volumes, signal)
      await expect(reserve(volumes, signal)).rejects.toThrowCode('CONTAINER_REFUSED')
      first[Symbol.dispose]()
      engine.containers.set('other', new MockContainer({ Labels: { owner: 'other' }, HostConfig }))
      await expect(reserve(volumes, signal)).rejects.toThrowCode('CONTAINER_REFUSED')
      engine.containers.delete('other')
      await reserve(volumes, signal)
    },
  )
})

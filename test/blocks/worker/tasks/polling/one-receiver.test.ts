import { describe, expect, it } from 'vitest'
import { requires } from '../../../../support/probes.ts'
import { openLinkedPair, startReceiver } from '../../support.ts'

describe('a second receiveSecrets with the same identity', requires('tmpfs'), () => {
  it('is refused while the first one runs, also through a wrapper or with ask', async () => {
    const { identity, grant, ask } = await openLinkedPair()
    const first = startReceiver({ identity })
    const wrapper = Object.create(identity) as typeof identity
    for (const options of [{ identity }, { identity: wrapper }, { identity, ask }])
      await expect(startReceiver(options).ended).rejects.toThrowCode('ALREADY_RUNNING')
    await grant('bill')
    expect((await first.started(0)).taskId).toBe('bill')
  })

  it('starts once the signal of the first one has aborted, and then refuses a third one', async () => {
    const { identity, grant } = await openLinkedPair()
    const first = startReceiver({ identity })
    first.stop.abort()
    const second = startReceiver({ identity })
    await first.ended
    await expect(startReceiver({ identity }).ended).rejects.toThrowCode('ALREADY_RUNNING')
    await grant('bill')
    expect((await second.started(0)).taskId).toBe('bill')
  })

  it('starts after the first one has failed', async () => {
    const { identity, grant } = await openLinkedPair()
    await expect(startReceiver({ identity, tmpfs: '/missing' }).ended).rejects.toThrowCode('MOUNT_FAILED')
    await grant('bill')
    expect((await startReceiver({ identity }).started(0)).taskId).toBe('bill')
  })
})

import { IdentityError } from 'leastwise/identity'
import { describe, expect, it } from 'vitest'
import { createPendingKey } from '../../../../../../blocks/mtls/src/key-file/next-key.ts'
import { testCluster } from '../../../../../../test/support/test-authority.ts'
import { hurriedClock } from '../../../../support/hurried-clock.ts'
import { probeAgent } from '../../../../support/swarm-probe.ts'
import { startManager } from '../../../../support/swarm-server.ts'

/** Starts a node whose pending key has a certificate already. The manager asks the node for another renewal. */
async function restartAfterGrant(replacedCertificate?: string) {
  const { address, member, manager } = await startManager({ clock: hurriedClock(1000) })
  const credentials = await member()
  const key = await createPendingKey()
  const node = manager.nodes.get(credentials.nodeId)!
  node.csr = key.csr
  node.state.set('renew')
  await manager.release()
  const granted = node.certificate
  node.certificate = replacedCertificate ?? granted
  manager.rotate(credentials.nodeId)
  manager.settings.renewalError = new IdentityError('NODE_KEY_REUSED', 'a renewal must use a new key')
  const agent = probeAgent({ credentials, managers: [address], recoveryKey: key, clock: hurriedClock(50) })
  return { agent, manager, key, granted }
}

describe('a node that was killed before it saved its new certificate, and is asked to renew', () => {
  it('fetches that certificate, and then renews with a new key', async () => {
    const { agent, manager, key, granted } = await restartAfterGrant()
    const fetched = await Promise.race([agent.next('renewed'), agent.next('renewal-failed')])
    expect(fetched).toMatchObject({ credentials: { certificateChain: granted } })
    manager.settings.renewalError = null
    const { credentials } = await agent.next('renewed', agent.events.indexOf(fetched) + 1)
    expect(Buffer.from(credentials.privateKey).equals(key.privateKey)).toBe(false)
  })

  it('renews with a new key if that certificate does not verify', async () => {
    const foreign = await (await testCluster()).issue()
    const { agent, manager, key } = await restartAfterGrant(foreign.certificateChain)
    expect(await agent.next('renewal-failed')).toMatchObject({ code: 'CERTIFICATE_UNACCEPTABLE' })
    manager.settings.renewalError = null
    const { credentials } = await agent.next('renewed')
    expect(Buffer.from(credentials.privateKey).equals(key.privateKey)).toBe(false)
  })
})

it('a node that starts with the key of an unfinished renewal renews without being asked', async () => {
  const { address, member } = await startManager()
  const key = await createPendingKey()
  const agent = probeAgent({ credentials: await member(), managers: [address], recoveryKey: key })
  const { credentials } = await agent.next('renewed')
  expect(Buffer.from(credentials.privateKey).equals(key.privateKey)).toBe(true)
})

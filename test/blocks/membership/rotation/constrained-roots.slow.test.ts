import { memoryStore, openIdentity } from 'leastwise/identity/node'
import { describe, expect, it } from 'vitest'
import { rootWith, unfitFor } from '../../../packages/identity/support/constrained-roots.ts'
import { requires } from '../../../support/probes.ts'
import { closedAtEnd, memoryCa, newCsr, newGrant } from '../../machine/support.ts'

describe('a rotation to a root with name constraints', requires('openssl'), () => {
  it('is refused by a CA if it excludes a whole role, and the CA goes on signing', async () => {
    const ca = await memoryCa()
    const me = closedAtEnd(await openIdentity({ store: memoryStore(), ca }))
    await ca.sign(await newCsr(), { ...newGrant(), zone: 'pay' })
    for (const constraints of unfitFor(ca.clusterId))
      await expect(ca.rotateRoot(rootWith(constraints))).rejects.toThrowCode('ROTATION_TARGET_UNFIT')
    await me.renewNow()
    expect(ca.nextRoot).toBeNull()
  })

  it('may exclude a zone, and a role without members', async () => {
    const [ca, kept, retired] = [await memoryCa(), { ...newGrant(), zone: 'pay' }, { ...newGrant(), zone: 'old' }]
    for (const grant of [retired, kept]) await ca.sign(await newCsr(), grant)
    const next = rootWith(`permitted;DNS:swarm-worker,permitted;DNS:pay.${ca.clusterId}`)
    await ca.rotateRoot(next)
    await ca.evict(retired.nodeId)
    await ca.sign(await newCsr(), kept)
    await ca.finishRotation()
    expect(ca.trustBundle).toBe(next.root)
  })
})

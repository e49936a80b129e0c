import { execFileSync } from 'node:child_process'
import { openManager, openNode } from '@leastwise/cluster'
import { memoryStore, openIdentity } from '@leastwise/identity/node'
import { describe, expect, it } from 'vitest'
import { closedAtEnd, memoryCa, newCsr, newGrant } from '../../../../../test/identity/blocks/support.ts'
import { requires } from '../../../../../test/support/probes.ts'
import { tempDir } from '../../../../../test/support/temp-dir.ts'

function rootWith(constraints: string): { readonly root: string; readonly key: string } {
  const command = 'req -x509 -newkey ec -pkeyopt ec_paramgen_curve:P-256 -nodes -days 3650 -subj /CN=shop -keyout -'
  const extensions = `-addext keyUsage=critical,keyCertSign,cRLSign -addext nameConstraints=critical,${constraints}`
  const pem = execFileSync('openssl', `${command} ${extensions}`.split(' '), { encoding: 'utf8', stdio: 'pipe' })
  const [key, root] = pem.split(/(?=-----BEGIN)/) as [string, string]
  return { root, key }
}

/** Each excludes all members of a role, in a cluster whose only worker is in the zone `pay`. */
const unfitFor = (clusterId: string): readonly string[] => [
  'permitted;DNS:shop.example',
  'excluded;DNS:swarm-manager',
  `excluded;DNS:pay.${clusterId}`,
]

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

  it('is refused by a manager if it excludes a whole role, and finishes otherwise', async () => {
    const manager = closedAtEnd(await openManager({ directory: tempDir(), listen: '127.0.0.1:0' }))
    const { token } = await manager.tokens.create({ role: 'worker', zone: 'pay' })
    closedAtEnd(await openNode({ directory: tempDir(), managers: [manager.address], token }))
    const rotate = async ({ root, key }: ReturnType<typeof rootWith>) =>
      await manager.root.rotate({ certificates: root, privateKey: key })
    for (const constraints of unfitFor(manager.clusterId))
      await expect(rotate(rootWith(constraints))).rejects.toThrowCode('ROTATION_TARGET_UNFIT')
    const next = rootWith(`excluded;DNS:old.${manager.clusterId}`)
    await rotate(next)
    await expect.poll(() => manager.trustBundle, { timeout: 60_000 }).toBe(next.root)
  })
})

import { openManager, openNode } from 'leastwise'
import { describe, expect, it } from 'vitest'
import { closedAtEnd } from '../../../../test/blocks/machine/support.ts'
import { rootWith, unfitFor } from '../../../../test/packages/identity/support/constrained-roots.ts'
import { requires } from '../../../../test/support/probes.ts'
import { tempDir } from '../../../../test/support/temp-dir.ts'

describe('a rotation to a root with name constraints', requires('openssl'), () => {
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

import { existsSync } from 'node:fs'
import { join } from 'node:path'
import { openManager } from '@leastwise/cluster'
import { createTestbed } from '@leastwise/cluster/testing'
import { describe, expect, it } from 'vitest'
import { tempDir } from '../../support/temp-dir.ts'

const listen = '127.0.0.1:0'

describe.each([
  ['on a disk', () => openManager],
  ['in a testbed', () => createTestbed().openManager],
])('a manager with the option clusterId %s', { timeout: 60_000 }, (_, opener) => {
  it('opens its own cluster, and refuses an empty directory and another cluster', async () => {
    const open = opener()
    const [own, empty, other] = [join(tempDir(), 'own'), join(tempDir(), 'empty'), join(tempDir(), 'other')]
    const first = await open({ directory: own, listen })
    const { clusterId } = first
    await first.close()
    await (await open({ directory: other, listen })).close()

    await expect(open({ directory: empty, listen, clusterId })).rejects.toThrowCode('LOG_MISSING')
    expect(existsSync(empty)).toBe(false)
    await expect(open({ directory: other, listen, clusterId })).rejects.toThrowCode('CLUSTER_EXISTS')
    await (await open({ directory: other, listen })).close()
    await using again = await open({ directory: own, listen, clusterId: `${clusterId}\n` })
    expect(again.clusterId).toBe(clusterId)
  })
})

import { createRequire } from 'node:module'
import { join } from 'node:path'
import * as ours from 'leastwise'
import { expect, it } from 'vitest'
import { formerRelease, lacksFormerRelease } from '../../../../test/peers/support/former-release.ts'
import { describePeer } from '../../../../test/peers/support/needs.ts'
import { BUILD_LIMIT_MS, installProject } from '../../../../test/peers/support/user-project.ts'
import { tempDir } from '../../../../test/support/temp-dir.ts'
import { testStore } from '../../../../test/support/test-store.ts'
import { until } from '../../../../test/support/until.ts'
import { secretNames } from '../../support/replicas.ts'

describePeer('a replica of the last release', lacksFormerRelease(), () => {
  it('runs beside ours on a store, and opens records whose base names writers', {
    timeout: 2 * BUILD_LIMIT_MS,
  }, async () => {
    const project = tempDir()
    await installProject(project, [], await formerRelease())
    const former = createRequire(join(project, 'index.js'))('leastwise') as typeof ours
    const { store, rows, bytes } = testStore()
    const options = { store, unlockKey: ours.createUnlockKey(), listen: '127.0.0.1:0' }

    /** Keeps one secret, and removes another one. Such a removal trims the records. */
    async function change(manager: Awaited<ReturnType<typeof ours.openManager>>, name: string): Promise<void> {
      await manager.secrets.create({ name, value: name })
      await manager.secrets.create({ name: 'brief', value: name })
      const lastIndex = rows.get('manager')!.at(-1)!.index
      await manager.secrets.remove('brief')
      await until('the trim', () => rows.get('manager')![0]!.index > lastIndex)
    }

    {
      await using older = await former.openManager(options)
      await using newer = await ours.openManager(options)
      for (const [name, manager] of Object.entries({ a: newer, b: older, c: newer })) await change(manager, name)
      await Promise.all([older.sync(), newer.sync()])
      expect([secretNames(older), secretNames(newer)]).toEqual([
        ['a', 'b', 'c'],
        ['a', 'b', 'c'],
      ])
    }
    expect(bytes().toString('latin1')).toMatch(/"writers":\{"\d+":/)

    await using returned = await former.openManager(options)
    await change(returned, 'd')
    await using again = await ours.openManager(options)
    expect(secretNames(again)).toEqual(['a', 'b', 'c', 'd'])
  })
})

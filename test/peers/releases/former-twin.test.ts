import { createRequire } from 'node:module'
import { join } from 'node:path'
import { expect, it } from 'vitest'
import { CASES, compareTwins, type Release } from '../../model/increments/twins.ts'
import { tempDir } from '../../support/temp-dir.ts'
import { formerRelease, lacksFormerRelease } from '../support/former-release.ts'
import { describePeer } from '../support/needs.ts'
import { BUILD_LIMIT_MS, installProject } from '../support/user-project.ts'

describePeer('a worker and a server of the last release', lacksFormerRelease(), () => {
  it('have the same tags, events and files as ours with incremental sets', {
    timeout: 2 * BUILD_LIMIT_MS,
  }, async () => {
    const directory = join(tempDir(), 'former')
    await installProject(directory, [], await formerRelease())
    const former = createRequire(join(directory, 'package.json'))('leastwise/secrets/node') as Release
    expect(await compareTwins({ ...former, linkVersion: 2 })).toEqual(expect.arrayContaining(CASES))
  })
})

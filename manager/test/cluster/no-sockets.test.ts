import { lstatSync } from 'node:fs'
import { createServer } from 'node:http'
import { openManager, openNode, restoreManager } from 'leastwise'
import { generateUnlockKey, openCa } from 'leastwise/identity/node'
import { expect, it } from 'vitest'
import { fakeFs } from '../../../test/support/fake-fs.ts'
import { listenForTest } from '../../../test/support/forward-proxy.ts'
import { requires } from '../../../test/support/probes.ts'
import { tempDir } from '../../../test/support/temp-dir.ts'

const token = `SWMTKN-1-${'1'.repeat(50)}-${'1'.repeat(25)}`

it.for<[string, (directory: string) => Promise<unknown>]>([
  ['openCa', async (directory) => await openCa({ directory })],
  ['openManager', async (directory) => await openManager({ directory, listen: '127.0.0.1:0' })],
  [
    'openNode',
    async (directory) => await openNode({ directory, token, managers: [await listenForTest(createServer())] }),
  ],
  [
    'restoreManager',
    async (directory) =>
      await restoreManager({ directory, file: `${directory}/backup`, unlockKey: generateUnlockKey() }),
  ],
])('%s names the directory and a remedy if the file system has no sockets', requires('POSIX'), async ([, open]) => {
  // A folder that a Mac shares with a container refuses this call.
  fakeFs('chmodSync', (path, real) => {
    if (lstatSync(String(path)).isSocket()) throw Object.assign(new Error('invalid argument'), { code: 'EINVAL' })
    return real()
  })
  const directory = tempDir()
  const opening = open(directory)
  await expect(opening).rejects.toThrow(new RegExp(`${directory} cannot hold the Unix socket .* named volume`))
  await expect(opening).rejects.toThrowCode('DATA_DIRECTORY_UNWRITABLE')
})

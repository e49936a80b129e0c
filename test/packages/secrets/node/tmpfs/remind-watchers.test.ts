import { expect, it } from 'vitest'
import { remindWatchers } from '../../../../../packages/secrets/src/node/tmpfs/announce-set.ts'
import { makeSets } from '../../../../../packages/secrets/src/node/tmpfs/task-sets.ts'
import { Secret } from '../../../../../packages/secrets/src/secret.ts'
import { requires } from '../../../../support/probes.ts'
import { tempDir } from '../../../../support/temp-dir.ts'
import { mockFs } from '../mock-fs.ts'

it('the reminder of watchers refuses a file of another file system', requires('tmpfs'), async () => {
  const directory = tempDir()
  const owner = { uid: null, gid: null, mode: 0o700 }
  const file = { ...owner, name: 'db', value: Secret.copyOf(Uint8Array.of(1)) }
  const mayGoOn = (): void => undefined
  const sets = await makeSets(directory, owner, [file], mayGoOn)
  mockFs('fstatSync', /./, (real) => (real().isFile() ? Object.assign(real(), { dev: -1 }) : real()))
  await expect(remindWatchers({ directory, sets, mayGoOn })).rejects.toThrowCode('MOUNT_FAILED')
})

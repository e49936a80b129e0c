import { join } from 'node:path'
import { clearWrapper } from 'leastwise/raftlog'
import { createTrust, openTrust } from 'leastwise/trust'
import {
  createPublisher,
  directorySource,
  httpSource,
  openPublisher,
  signTags,
  systemTrust,
} from 'leastwise/trust/node'
import { imageSignatures, resolveImage } from 'leastwise/trust/node/images'
import { expect, it } from 'vitest'
import { tempDir } from '../../support/temp-dir.ts'

const newOptions = () => ({ directory: join(tempDir(), 'trust'), wrapper: clearWrapper })

it('a limit that is present and undefined is refused, and nothing is published', async () => {
  const publisher = await createPublisher(newOptions())
  const before = await publisher.status()
  const workLimits = ['zone', 'files', 'image', 'service', 'stopGraceMs', 'timeoutMs'].map((name) => ({
    [name]: undefined,
  }))
  const digests = [{ files: { '/bin/backup': undefined } }, { image: { sha256: undefined, length: 1 } }]
  for (const limit of [...workLimits, ...digests])
    await expect(publisher.sign({ backup: { command: ['/bin/backup'], ...limit } as never })).rejects.toThrow(TypeError)
  const rule = { signers: ['targets'] }
  for (const name of ['zones', 'may', 'maxAgeMs', 'names'])
    await expect(publisher.setPolicy({ rules: [{ ...rule, [name]: undefined }] })).rejects.toThrow(TypeError)
  await expect(publisher.setPolicy({ rules: [rule], managers: undefined as never })).rejects.toThrow(TypeError)
  expect(await publisher.status()).toEqual(before)

  await expect(createPublisher({ ...newOptions(), manager: undefined as never })).rejects.toThrow(TypeError)
  const credentials = { username: 'ci', password: 'heron', host: undefined as never }
  await expect(createPublisher({ ...newOptions(), credentials })).rejects.toThrow(TypeError)
})

it('each call refuses an option that it does not have', async () => {
  const options = newOptions()
  const publisher = await createPublisher(options)
  const [file, source] = [join(tempDir(), 'seen'), directorySource(tempDir())]
  const misspelt = { misspelt: true } as object
  const credentials = { username: 'ci', password: 'heron', ...misspelt }
  const calls = [
    () => createPublisher({ ...newOptions(), ...misspelt }),
    () => openPublisher({ ...options, ...misspelt }),
    () => publisher.delegate('build', ['*'], misspelt),
    () => publisher.rotate('targets', misspelt),
    () => publisher.compare(new Map(), misspelt),
    () => systemTrust({ file, ...misspelt }),
    () => createTrust(new Uint8Array(), { ...systemTrust({ file, source }), ...misspelt }),
    () => openTrust({ ...systemTrust({ file, source }), ...misspelt }),
    () => httpSource('http://127.0.0.1:1', misspelt),
    () => httpSource('http://127.0.0.1:1', { credentials }),
    () => signTags({}, misspelt as never),
    () => imageSignatures(null, '127.0.0.1:1/app:1', misspelt),
    () => resolveImage('127.0.0.1:1/app:1', { credentials: [credentials] }),
  ]
  for (const call of calls) await expect(async () => await call()).rejects.toThrow('has no option "misspelt"')
})

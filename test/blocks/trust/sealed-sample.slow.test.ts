import { readFileSync } from 'node:fs'
import { join } from 'node:path'
import { createTrust } from 'leastwise/trust'
import { directorySource, openPublisher, openReaderKey, systemTrust } from 'leastwise/trust/node'
import { expect, it } from 'vitest'
import { clearWrapper } from '../../../blocks/mtls/src/key-file/key-file.ts'
import { tempDir } from '../../support/temp-dir.ts'
import { writeFiles } from './sealing-support.ts'

it('a stored directory of release 0.5 keeps the spelling of a name, and can recover a lost value', async () => {
  const stored = JSON.parse(readFileSync(new URL('../../vectors/trust/sealed-lost.json', import.meta.url), 'utf8')) as {
    now: number
    readerKey: string
    files: Record<string, string>
  }
  const [directory, now] = [tempDir(), (): number => stored.now]
  writeFiles(
    directory,
    Object.entries(stored.files).map(([name, content]) => [name, Buffer.from(content, 'base64')]),
  )
  const publisher = await openPublisher({ directory, wrapper: clearWrapper, now })
  expect((await publisher.status()).zones).toMatchObject([{ spellings: ['SMTP_URL'], lost: ['db'] }])

  await publisher.removeReader({ zone: 'pay', name: 'stolen' })
  const key = await openReaderKey(stored.readerKey)
  const parts = systemTrust({ file: join(directory, 'node'), source: directorySource(join(directory, 'public')) })
  const repository = await (await createTrust(key.root, { ...parts, now })).refresh()
  const values: Record<string, string> = {}
  for (const [name, file] of await publisher.sealedFiles({ zone: 'pay' }))
    values[name] = Buffer.from(await key.verify(repository, name, file, now())()).toString()
  expect(values).toEqual({ db: 'two', smtp_url: 'one' })
})

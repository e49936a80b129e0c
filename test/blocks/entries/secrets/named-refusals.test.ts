import { Secret } from 'leastwise/secrets'
import { placeSecrets } from 'leastwise/secrets/node'
import { describe, expect, it } from 'vitest'
import { requires } from '../../../support/probes.ts'
import { openLinkedPair } from '../../worker/support.ts'

const wiped = Secret.copyOf(Uint8Array.of(1))
wiped[Symbol.dispose]()

describe('the refusal of one file among many names that file, and no value', () => {
  it.each<[string, string, unknown, string | undefined]>([
    ['an empty value', 'SMTP_LOGIN', '', 'SECRET_VALUE_SIZE'],
    ['a large value', 'SMTP_LOGIN', 'otter'.repeat(110_000), 'SECRET_VALUE_SIZE'],
    ['an unset value', 'SMTP_LOGIN', undefined, undefined],
    ['a number', 'SMTP_LOGIN', 587, undefined],
    ['half a surrogate pair', 'SMTP_LOGIN', 'otter\ud800', undefined],
    ['a wiped value', 'SMTP_LOGIN', wiped, 'SECRET_WIPED'],
    ['a path', 'tls/key.pem', 'otter', 'REFERENCE_INVALID'],
    ['a name with a line end', 'SMTP_LOGIN\r', 'otter', 'REFERENCE_INVALID'],
    ['a reserved name', '..data', 'otter', 'REFERENCE_INVALID'],
  ])('in placeSecrets and update, for %s', requires('tmpfs'), async (_title, name, value, code) => {
    await using files = await placeSecrets({})
    for (const call of [placeSecrets, files.update]) {
      const error: unknown = await call({ a: 'otter', [name]: value as string, z: 'otter' }).catch(
        (one: unknown) => one,
      )
      expect(error).toMatchObject(code === undefined ? { name: 'TypeError' } : { name: 'SecretsError', code })
      expect((error as Error).stack).toContain(`the file ${JSON.stringify(name)}: `)
      expect((error as Error).stack).not.toContain('otter')
    }
  })

  it('but not an invalid name that may be a value', async () => {
    await expect(placeSecrets({ 'wJalrXUtn/K7MDENG': 'key' })).rejects.toThrow(/^one of the files: (?!.*wJalr)/)
  })

  it('in secrets.grant', async () => {
    const { secrets } = await openLinkedPair()
    for (const name of ['tls/key.pem', '..1'])
      await expect(secrets.grant({ taskId: 't', nodeId: 'n', files: { a: 'db', [name]: 'db' } })).rejects.toThrow(
        `the file "${name}": `,
      )
  })
})

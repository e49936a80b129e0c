import { execFileSync } from 'node:child_process'
import { rmSync, writeFileSync } from 'node:fs'
import type { RequestListener } from 'node:http'
import { join } from 'node:path'
import { type VaultSourceOptions, vaultSource } from 'leastwise/sources'
import { describe, expect, it } from 'vitest'
import { requires } from '../../../../test/support/probes.ts'
import { tempDir } from '../../../../test/support/temp-dir.ts'
import { secretOf } from '../../cluster/support/source-bench.ts'
import { textFrom } from '../../ports/secret-source.ts'
import { mockVault } from '../../support/mock-vault.ts'

const { signal } = new AbortController()

const answer =
  (status: number, body: unknown, headers: Readonly<Record<string, string>> = {}): RequestListener =>
  (_, response) => {
    response.writeHead(status, headers).end(JSON.stringify(body))
  }

async function open({ isInFile = false } = {}) {
  const vault = await mockVault(null)
  vault.secrets.set('db', { user: 'app', password: 'heron', port: 5432 })
  const tokenFile = join(tempDir(), 'token')
  writeFileSync(tokenFile, vault.token, { mode: 0o600 })
  const source = vaultSource({ address: vault.address, ...(isInFile ? { tokenFile } : { token: vault.token }) })
  const read = async () => await textFrom(source, 'db#password')
  const renew = async (at: number) => await source.renewAccess?.({ signal, now: () => at })
  return { vault, source, tokenFile, read, renew }
}

describe('reading secrets from Vault', () => {
  it('reads all fields of a path with one request, and an invalid field does not affect the others', async () => {
    const { vault, source } = await open()
    const results = await source.readGroup?.(['db#user', 'db#port', 'db#pin', 'db#password'], { signal })
    expect(results?.map((one) => (one instanceof Error ? one.message.split(';')[0] : one.sizeBytes))).toEqual([
      3,
      'the field in Vault is not a string',
      'the secret in Vault has no such field',
      5,
    ])
    expect(vault.asked).toHaveLength(1)
  })

  it.each([
    ['was deleted', 404, { data: { data: null, metadata: { deletion_time: '2026-01-01T00:00:00Z' } } }],
    ['was destroyed', 404, { data: { data: null, metadata: { deletion_time: '', destroyed: true } } }],
    ['is sealed', 503, { errors: ['Vault is sealed'] }],
    ['has expired, was revoked', 403, { errors: ['2 errors occurred: permission denied, invalid token'] }],
    ['no engine at this mount', 404, { errors: ['no handler for route "heron"'] }],
    ['version 1', 200, { data: { password: 'heron' } }],
  ])('reports the cause "%s" without quoting the response', async (cause, status, body) => {
    const { vault, read } = await open()
    vault.instead = answer(status, body)
    const message = await read().catch(String)
    expect([message.includes(cause), message.includes('heron')]).toEqual([true, false])
  })

  it.each([403, 404])(
    'after HTTP %i, the source queries the Vault mount, and the error says that the mount is a KV version 1 secrets engine',
    async (status) => {
      const { vault, read } = await open()
      vault.instead = (request, response) => {
        const isOfMount = request.url === '/v1/sys/internal/ui/mounts/secret'
        const listener = isOfMount ? answer(200, { data: { type: 'kv', options: {} } }) : answer(status, { errors: [] })
        listener(request, response)
      }
      await expect(read()).rejects.toThrow(/engine of version 1/)
    },
  )

  it.each([
    [429, { 'retry-after': '7' }, 7000],
    [503, { 'retry-after': 'Thu, 01 Jan 2015 00:01:00 GMT', date: 'Thu, 01 Jan 2015 00:00:00 GMT' }, 60_000],
    [429, { 'retry-after': 'soon' }, 0],
    [429, {}, 0],
    [503, {}, undefined],
  ])('derives retryAfterMs from HTTP %i with the headers %j', async (status, headers, ms) => {
    const { vault, read } = await open()
    vault.instead = answer(status, { errors: [] }, headers)
    const refusal = await read().catch((error: unknown) => error as { readonly retryAfterMs?: number })
    expect([refusal instanceof Error, Reflect.get(Object(refusal), 'retryAfterMs')]).toEqual([true, ms])
  })

  it('repeats the request if the server has closed an idle connection', async () => {
    const { vault, read } = await open()
    await read()
    vault.instead = (request) => {
      vault.instead = null
      request.socket.destroy()
    }
    expect(await read()).toBe('heron')
  })

  it("readGroup calls the application's own read function if the application has copied the source object and overridden read", async () => {
    const { vault, source } = await open()
    const copy = { ...source, read: async () => await Promise.resolve(secretOf('of the host')) }
    expect([await copy.readGroup?.(['db#user'], { signal }), vault.asked]).toMatchObject([[{ sizeBytes: 11 }], []])
  })

  it('locate returns the same location for a field, however the address, namespace and mount are spelled', async () => {
    const locate = async (options: Partial<VaultSourceOptions>) =>
      await vaultSource({ address: 'http://127.0.0.1:8200', ...options }).locate?.('db#password', { signal })
    const location = await locate({ namespace: 'team/' })
    expect(await locate({ address: 'http://localhost:8200/', mount: '/team/secret/' })).toBe(location)
    expect(await locate({})).not.toBe(location)
  })
})

describe('the Vault token', () => {
  it('the token is renewed after half of its current lease, so renewals come sooner as the token nears its maximum lifetime', async () => {
    const { vault, renew } = await open()
    vault.instead = answer(200, { auth: { lease_duration: 60 } })
    expect([await renew(0), await renew(10_000)]).toEqual([30_000, 20_000])
    vault.instead = answer(200, { auth: { lease_duration: 8 } })
    expect(await renew(30_000)).toBe(4000)
    expect(vault.asked.map(({ url }) => url)).toEqual(Array.from({ length: 2 }, () => '/v1/auth/token/renew-self'))
  })

  it('the manager does not renew a token that is not renewable, or a token that Vault Agent manages', async () => {
    const { vault, renew } = await open()
    vault.instead = answer(400, { errors: ['lease is not renewable'] })
    expect(await renew(0)).toBe(3_600_000)
    await vaultSource({ address: vault.address }).renewAccess?.({ signal, now: () => 0 })
    expect(vault.asked).toHaveLength(1)
  })

  it('when the token file changes, the source renews the new token at Vault within a second', async () => {
    const { vault, tokenFile, renew } = await open({ isInFile: true })
    vault.instead = answer(200, { auth: { lease_duration: 3600 } })
    expect([await renew(0), await renew(1000)]).toEqual([1000, 1000])
    writeFileSync(tokenFile, 'hvs.second\n')
    await renew(2000)
    expect(vault.asked.map(({ headers }) => headers['x-vault-token'])).toEqual([vault.token, 'hvs.second'])
  })

  it('no read fails while Vault Agent rewrites the token file', async () => {
    const { vault, tokenFile, read } = await open({ isInFile: true })
    await read()
    writeFileSync(tokenFile, '')
    vault.instead = (request, response) => {
      Object.assign(vault, { instead: null, token: 'hvs.second' })
      writeFileSync(tokenFile, vault.token)
      answer(403, { errors: ['invalid token'] })(request, response)
    }
    expect(await read()).toBe('heron')
  })

  it.each(['\ufeff%\r\n', '"%"\n', '# of the shop\n\n  %  \n'])(
    'reads the token from a file with the content %j',
    async (form) => {
      const { vault, tokenFile, read } = await open({ isInFile: true })
      writeFileSync(tokenFile, form.replace('%', vault.token))
      expect(await read()).toBe('heron')
    },
  )

  it('the error says whether the token file is empty, missing or not a regular file', requires('POSIX'), async () => {
    const { tokenFile, read } = await open({ isInFile: true })
    writeFileSync(tokenFile, '\n')
    await expect(read()).rejects.toThrow(/token file of the source is empty/)
    rmSync(tokenFile)
    await expect(read()).rejects.toThrow(/token file of the source does not exist/)
    execFileSync('mkfifo', [tokenFile])
    await expect(read()).rejects.toThrow(/token file of the source is not a regular file/)
  })
})

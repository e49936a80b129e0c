import { execFile } from 'node:child_process'
import { readFileSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { setTimeout as pause } from 'node:timers/promises'
import { promisify } from 'node:util'
import { openManager } from 'leastwise'
import { type VaultSourceOptions, vaultSource } from 'leastwise/sources'
import { afterAll, beforeAll, expect, it, onTestFinished } from 'vitest'
import { freePort } from '../../../../test/peers/support/free-port.ts'
import { type LoopbackServer, startServer } from '../../../../test/peers/support/image-servers.ts'
import { describePeer, needs, program } from '../../../../test/peers/support/needs.ts'
import { stateDirectory } from '../../../../test/peers/support/state-directory.ts'
import { until } from '../../../../test/support/until.ts'
import { ROUND_MS, sourceBench } from '../../cluster/support/source-bench.ts'
import { secretSourceContract, textFrom } from '../../ports/secret-source.ts'

const TOKEN = 'the-root-token'
const { signal } = new AbortController()

describePeer('Vault', needs('vault', 'setpriv'), () => {
  const directory = stateDirectory()
  const at = (name: string): string => join(directory.path, name)
  const servers: LoopbackServer[] = []
  let address = ''
  let serverRoots = ''

  const vault = async (...args: readonly string[]): Promise<string> => {
    const env = { HOME: directory.path, VAULT_ADDR: address, VAULT_CACERT: at('vault-ca.pem'), VAULT_TOKEN: TOKEN }
    return (await promisify(execFile)(program('vault'), args, { env })).stdout
  }
  const put = async (path: string, fields: Readonly<Record<string, unknown>>): Promise<void> => {
    writeFileSync(at('fields.json'), JSON.stringify(fields))
    await vault('kv', 'put', path, `@${at('fields.json')}`)
  }
  const source = (options: Partial<VaultSourceOptions> = {}) =>
    vaultSource({ address, serverRoots, token: TOKEN, ...options })

  beforeAll(async () => {
    const port = await freePort()
    const dev = ['-dev', '-dev-tls', `-dev-tls-cert-dir=${directory.path}`, `-dev-root-token-id=${TOKEN}`]
    const words = [program('vault'), 'server', ...dev, '-dev-no-store-token', `-dev-listen-address=127.0.0.1:${port}`]
    servers.push(await startServer(port, words, directory.path))
    address = `https://127.0.0.1:${port}`
    serverRoots = readFileSync(at('vault-ca.pem'), 'utf8')
  })
  afterAll(async () => {
    for (const server of servers) await server[Symbol.asyncDispose]()
    directory[Symbol.dispose]()
  })

  secretSourceContract('its key-value engine', async () => {
    writeFileSync(at('token'), `${TOKEN}\n`, { mode: 0o600 })
    return await Promise.resolve({
      source: vaultSource({ address, serverRoots, tokenFile: at('token') }),
      path: 'db/prod#password',
      set: async (value) => {
        if (value === null) await vault('kv', 'delete', 'secret/db/prod')
        else await put('secret/db/prod', { password: value, user: 'app' })
      },
      fail: () => {
        writeFileSync(at('token'), 'no token')
      },
    })
  })

  it('gives a token what its policy allows, and no more', async () => {
    await put('secret/shop/key', { value: 'heron' })
    await put('secret/bank/key', { value: 'stork' })
    writeFileSync(at('shop.hcl'), 'path "secret/data/shop/*" { capabilities = ["read"] }')
    await vault('policy', 'write', 'shop', at('shop.hcl'))
    const token = await vault('token', 'create', '-policy=shop', '-field=token')
    expect(await textFrom(source({ token }), 'shop/key#value')).toBe('heron')
    await expect(source({ token }).read('bank/key#value', { signal })).rejects.toThrowCode('SECRET_NOT_GRANTED')
    await vault('token', 'revoke', token)
    await expect(source({ token }).read('shop/key#value', { signal })).rejects.toThrowCode('SECRET_NOT_GRANTED')
    await expect(source({ token }).read('shop/key#value', { signal })).rejects.toThrow(/has expired, was revoked/)
  })

  it('refuses a field that is no text, a version that was destroyed, and an engine of version 1', async () => {
    await put('secret/odd', { number: 7, text: 'heron' })
    await expect(source().read('odd#number', { signal })).rejects.toThrowCode('SOURCE_FAILED')
    await vault('kv', 'destroy', '-versions=1', 'secret/odd')
    await expect(source().read('odd#text', { signal })).rejects.toThrowCode('SECRET_UNKNOWN')
    await vault('secrets', 'enable', '-path=former', '-version=1', 'kv')
    await put('former/data/db', { password: 'heron' })
    await expect(source({ mount: 'former' }).read('db#password', { signal })).rejects.toThrowCode('SOURCE_FAILED')
  })

  const policy = async (name: string, path: string): Promise<string> => {
    writeFileSync(at(`${name}.hcl`), `path "${path}" { capabilities = ["read"] }`)
    await vault('policy', 'write', name, at(`${name}.hcl`))
    return `-policy=${name}`
  }
  const newToken = async (...args: readonly string[]) => await vault('token', 'create', ...args, '-field=token')
  const managerWith = async (name: string, options: Omit<VaultSourceOptions, 'address'>) => {
    const sources = { vault: vaultSource({ address, serverRoots, ...options }) }
    const manager = await openManager({ directory: at(name), listen: '127.0.0.1:0', sources })
    onTestFinished(manager.close)
    return manager
  }

  it('names a deleted version, a destroyed one, a missing mount and an engine of version 1', async () => {
    const refusal = async (path: string, options = {}) => await source(options).read(path, { signal }).catch(String)
    await put('secret/gone', { text: 'heron' })
    await vault('kv', 'delete', 'secret/gone')
    expect(await refusal('gone#text')).toContain('was deleted')
    await vault('kv', 'destroy', '-versions=1', 'secret/gone')
    expect(await refusal('gone#text')).toContain('was destroyed')
    expect(await refusal('never#text')).toContain('no secret at this path')
    expect(await refusal('db#text', { mount: 'absent' })).toContain('no engine at this mount')
    await vault('secrets', 'enable', '-path=first', '-version=1', 'kv')
    await put('first/db', { text: 'heron' })
    for (const token of [TOKEN, await newToken(await policy('first', 'first/db'))])
      expect(await refusal('db#text', { mount: 'first', token })).toContain('engine of version 1')

    // The printed upgrade keeps the value. As its message says, the former policy no longer fits.
    const [, command] = /run vault (.*) MOUNT/.exec((await refusal('db#text', { mount: 'first' })) as string)!
    await vault(...command!.split(' '), 'first')
    expect(await until('the upgrade', () => textFrom(source({ mount: 'first' }), 'db#text').catch(() => null))).toBe(
      'heron',
    )
    const former = source({ mount: 'first', token: await newToken(await policy('first', 'first/db')) })
    await expect(former.read('db#text', { signal })).rejects.toThrowCode('SECRET_NOT_GRANTED')
  })

  it('has its tokens renewed by managers: a periodic one, one from an agent, and one up to its maximum', async () => {
    await put('secret/kept/db', { password: 'heron' })
    const reader = await policy('kept', 'secret/data/kept/*')
    const tokenFile = at('rewritten-token')
    writeFileSync(tokenFile, TOKEN, { mode: 0o600 })
    const fromFile = await managerWith('from-file', { tokenFile })
    const periodic = await managerWith('periodic', { token: await newToken(reader, '-period=6s') })
    const bounded = await managerWith('bounded', { token: await newToken(reader, '-ttl=6s', '-explicit-max-ttl=8s') })
    writeFileSync(tokenFile, await newToken(reader, '-ttl=6s'))
    await pause(9000)
    const wanted = { name: 'db', from: 'vault:kept/db#password' }
    for (const manager of [periodic, fromFile]) expect((await manager.secrets.create(wanted)).sizeBytes).toBe(5)
    await expect(bounded.secrets.create(wanted)).rejects.toThrow(/token for Vault has expired/)
  })

  it('has the fields of a path committed in one step, and a revoked token shown as the cause', async () => {
    const { clock, start, create, steps } = await sourceBench()
    await put('secret/pair/tls', { cert: 'old', key: 'old', pin: 'old' })
    const token = await newToken(await policy('pair', 'secret/data/pair/*'))
    const manager = start({ vault: source({ token }) })
    for (const name of ['cert', 'key', 'pin']) await create(manager, name, `vault:pair/tls#${name}`)
    await put('secret/pair/tls', { cert: 'new', key: 'new', pin: 4711 })
    await clock.advance(ROUND_MS)
    await expect.poll(() => steps, { timeout: 20_000 }).toEqual([['cert', 'key']])
    expect(manager.stale().map(({ secretId }) => secretId)).toEqual(['pin'])
    await vault('token', 'revoke', token)
    await clock.advance(ROUND_MS)
    const revoked = () => manager.stale().filter(({ cause }) => cause.includes('was revoked'))
    await expect.poll(revoked, { timeout: 20_000 }).toHaveLength(3)
  })

  it('is waited for when its quota answers 429', async () => {
    await vault('secrets', 'enable', '-path=scarce', '-version=2', 'kv')
    await expect
      .poll(async () => await put('scarce/db', { password: 'heron' }).catch(String), { timeout: 20_000 })
      .toBeUndefined()
    await vault('write', 'sys/quotas/rate-limit/scarce', 'path=scarce/', 'rate=1')
    const { secrets } = await managerWith('scarce', { mount: 'scarce', token: TOKEN })
    for (const name of ['a', 'b', 'c']) await secrets.create({ name, from: 'vault:db#password' })
    expect(secrets.list()).toHaveLength(3)
  })

  it('is read over an agent of this machine, without a token and without TLS', async () => {
    await put('secret/shop/agent', { value: 'egret' })
    const port = await freePort()
    writeFileSync(at('agent-token'), TOKEN, { mode: 0o600 })
    writeFileSync(
      at('agent.hcl'),
      `vault { address = "${address}", ca_cert = "${at('vault-ca.pem')}" }
       auto_auth { method "token_file" { config = { token_file_path = "${at('agent-token')}" } } }
       api_proxy { use_auto_auth_token = true }
       listener "tcp" { address = "127.0.0.1:${port}", tls_disable = true, require_request_header = true }`,
    )
    servers.push(await startServer(port, [program('vault'), 'agent', `-config=${at('agent.hcl')}`], directory.path))
    const agent = vaultSource({ address: `http://127.0.0.1:${port}` })
    await expect
      .poll(async () => await textFrom(agent, 'shop/agent#value').catch(String), { timeout: 20_000 })
      .toBe('egret')
  })

  it('says that a sealed one has to be unsealed', async () => {
    await vault('operator', 'seal')
    await expect(source().read('db/prod#password', { signal })).rejects.toThrow(/unsealed/)
  })
})

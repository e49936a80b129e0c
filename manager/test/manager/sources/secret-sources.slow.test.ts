import { chmodSync, mkdirSync, rmSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { armor, Encrypter, identityToRecipient } from 'age-encryption'
import { ageSource, directorySource, vaultSource } from 'leastwise/sources'
import { beforeAll, describe, expect, it } from 'vitest'
import { createAgeKey } from '../../../../blocks/trust/src/node/sealed/age.ts'
import { type ServerIdentity, serverIdentity } from '../../../../test/blocks/mtls/support/server-identity.ts'
import { tempDir } from '../../../../test/support/temp-dir.ts'
import { type SourceUnderTest, secretSourceContract, textFrom } from '../../ports/secret-source.ts'
import { kubeletVolume } from '../../support/kubelet-volume.ts'
import { leasingSource } from '../../support/leasing-source.ts'
import { type MockVault, mockVault } from '../../support/mock-vault.ts'

const { signal } = new AbortController()

secretSourceContract('a volume of Kubernetes', async () => {
  const { directory, write } = kubeletVolume()
  return await Promise.resolve({
    source: directorySource(directory),
    path: 'password',
    set: (value) => {
      write(value === null ? {} : { password: value, user: 'app' })
    },
    // A path that is not a regular file cannot be read.
    fail: () => {
      rmSync(join(directory, 'password'))
      mkdirSync(join(directory, 'password'))
    },
  })
})

const AGE_KEY = createAgeKey().then(({ identity }) => identity)

async function ageFiles(isArmored: boolean): Promise<SourceUnderTest> {
  const directory = tempDir()
  const identityFile = join(directory, 'key.txt')
  const identity = await AGE_KEY
  writeFileSync(identityFile, `# created: 2026-11-21T12:00:00Z\n# public key: age1\n${identity}\n`, { mode: 0o600 })
  const path = 'db.age'
  return {
    source: ageSource({ directory, identityFile }),
    path,
    set: async (value) => {
      rmSync(join(directory, path), { force: true })
      if (value === null) return
      const encrypter = new Encrypter()
      encrypter.addRecipient(await identityToRecipient(identity))
      const file = await encrypter.encrypt(value)
      writeFileSync(join(directory, path), isArmored ? armor.encode(file).replaceAll('\n', '\r\n') : file)
    },
    fail: async () => {
      writeFileSync(identityFile, (await createAgeKey()).identity)
    },
  }
}
secretSourceContract('a directory of age files', async () => await ageFiles(false))
secretSourceContract('a directory of armored age files', async () => await ageFiles(true))

secretSourceContract('a source with leases', async () => {
  const source = leasingSource()
  const path = 'database/creds/app'
  return await Promise.resolve({
    source,
    path,
    set: (value) => {
      if (value === null) source.values.delete(path)
      else source.values.set(path, value)
    },
    fail: () => {
      source.isDown = true
    },
  })
})

let server: ServerIdentity
beforeAll(async () => {
  server = await serverIdentity()
})

secretSourceContract('a Vault', async () => {
  const vault = await mockVault(server)
  return {
    source: vaultSource({ address: vault.address, token: vault.token, serverRoots: server.root.pem }),
    path: 'db/prod#password',
    set: (value) => {
      if (value === null) vault.secrets.clear()
      else vault.secrets.set('db/prod', { user: 'app', password: value })
    },
    fail: vault.close,
  }
})

describe('the Vault secret source', () => {
  const open = async (given: object = {}): Promise<{ vault: MockVault; read: (path?: string) => Promise<string> }> => {
    const vault = await mockVault(server)
    vault.secrets.set('db/prod', { password: 'heron', port: 5432, nothing: null })
    const source = vaultSource({ address: vault.address, serverRoots: server.root.pem, token: vault.token, ...given })
    return { vault, read: async (path = 'db/prod#password') => await textFrom(source, path) }
  }

  it('sends requests in the format that Vault documents', async () => {
    const { vault, read } = await open({ namespace: 'team' })
    vault.secrets.set('a b/ü#?', { 'x.y': 'odd' })
    expect([await read(), await read('a b/ü#?#x.y')]).toEqual(['heron', 'odd'])
    expect(vault.asked[0]).toMatchObject({
      url: '/v1/secret/data/db/prod',
      headers: { 'x-vault-token': 'hvs.heron', 'x-vault-request': 'true', 'x-vault-namespace': 'team' },
    })
  })

  it('reads only fields whose value is a string', async () => {
    const { read } = await open()
    await expect(read('db/prod#port')).rejects.toThrowCode('SOURCE_FAILED')
    await expect(read('db/prod#nothing')).rejects.toThrowCode('SOURCE_FAILED')
    for (const path of ['db/prod#constructor', 'db/prod#', 'db/prod'])
      await expect(read(path), path).rejects.toThrowCode('SECRET_UNKNOWN')
  })

  it('reads the token file again for each request', async () => {
    const tokenFile = join(tempDir(), 'token')
    writeFileSync(tokenFile, 'old\n', { mode: 0o600 })
    const { vault, read } = await open({ token: undefined, tokenFile })
    await expect(read()).rejects.toThrowCode('SECRET_NOT_GRANTED')
    writeFileSync(tokenFile, `${vault.token}\r\n`)
    expect(await read()).toBe('heron')
    writeFileSync(tokenFile, 'a b')
    await expect(read()).rejects.toThrowCode('SOURCE_FAILED')
  })

  it('does not follow a redirect, so the token cannot reach another server', async () => {
    const { vault: other } = await open()
    const { vault, read } = await open()
    vault.instead = (_, response) => {
      response.writeHead(307, { location: `${other.address}/v1/secret/data/db/prod` }).end()
    }
    await expect(read()).rejects.toThrowCode('SOURCE_FAILED')
    expect([vault.asked.length, other.asked.length]).toEqual([1, 0])
  })

  it.each([
    ['a page', 200, '<html>heron</html>'],
    ['no object', 200, '["heron"]'],
    ['the first version of the engine', 200, '{"data":{"password":"heron"}}'],
    ['a deleted version', 200, '{"data":{"data":null,"metadata":{"version":2}}}'],
    ['nothing', 204, ''],
    ['a sealed Vault', 503, '{"errors":["Vault is sealed"]}'],
    ['a busy one', 429, 'heron'],
  ])('fails without quoting the response in this case: %s', async (_, status, body) => {
    const { vault, read } = await open()
    vault.instead = (_request, response) => {
      response.writeHead(status).end(body)
    }
    const refused = await read().catch((error: unknown) => error as Error)
    expect(refused).toMatchObject({ code: 'SOURCE_FAILED' })
    expect(`${String(refused)}${String((refused as Error).cause)}`).not.toContain('heron')
  })

  it('aborts the request if the response is endless or the abort signal fires', async () => {
    const { vault, read } = await open()
    vault.instead = (_, response) => {
      const more = (): void => {
        while (response.write(Buffer.alloc(65_536, ' ')));
      }
      response.on('drain', more)
      more()
    }
    await expect(read()).rejects.toThrowCode('SOURCE_FAILED')
    vault.instead = (_, response) => {
      response.write('{')
    }
    const over = new AbortController()
    const source = vaultSource({ address: vault.address, serverRoots: server.root.pem, token: 'x' })
    const waiting = source.read('db/prod#password', { signal: over.signal })
    const reason = new Error('enough')
    setTimeout(() => {
      over.abort(reason)
    }, 50)
    await expect(waiting).rejects.toBe(reason)
  })

  it("verifies the server's certificate, regardless of environment variables", async () => {
    const before = process.env['NODE_TLS_REJECT_UNAUTHORIZED']
    process.env['NODE_TLS_REJECT_UNAUTHORIZED'] = '0'
    try {
      const { vault, read } = await open({ serverRoots: (await serverIdentity()).root.pem })
      await expect(read()).rejects.toThrowCode('SOURCE_FAILED')
      expect(vault.asked).toEqual([])
      const unnamed = vaultSource({ address: vault.address, token: vault.token })
      await expect(unnamed.read('db/prod#password', { signal })).rejects.toThrowCode('SOURCE_FAILED')
      expect(vault.asked).toEqual([])
    } finally {
      if (before === undefined) delete process.env['NODE_TLS_REJECT_UNAUTHORIZED']
      else process.env['NODE_TLS_REJECT_UNAUTHORIZED'] = before
    }
  })

  it('allows plain HTTP only for a server on this machine', async () => {
    const vault = await mockVault(null)
    vault.secrets.set('db', { password: 'heron' })
    expect(await textFrom(vaultSource({ address: vault.address, token: vault.token }), 'db#password')).toBe('heron')
    for (const address of ['http://vault.example:8200', 'vault.example', 'ftp://127.0.0.1', `${vault.address}/v1`])
      expect(() => vaultSource({ address }), address).toThrowCode('ADDRESS_INVALID')
  })
})

describe('the identity file (private key) for age encryption', () => {
  it('refuses an age identity file that every user of the machine can read', async () => {
    const directory = tempDir()
    chmodSync(directory, 0o755)
    const identityFile = join(directory, 'key.txt')
    writeFileSync(identityFile, await AGE_KEY)
    writeFileSync(join(directory, 'db.age'), 'x')
    const read = ageSource({ directory, identityFile }).read('db.age', { signal })
    await expect(read).rejects.toThrowCode('USAGE')
  })
})

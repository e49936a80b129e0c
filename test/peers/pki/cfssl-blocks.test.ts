import { execSync, spawn } from 'node:child_process'
import { X509Certificate } from 'node:crypto'
import { readFileSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { createCsr } from 'leastwise/identity'
import { createNodeKey, memoryStore, openCa, openIdentity } from 'leastwise/identity/node'
import { expect, it, onTestFinished, vi } from 'vitest'
import { addKeyLink } from '../../../blocks/membership/src/recovery/key-links.ts'
import { createReturnRequest } from '../../../blocks/protocol/src/return-request.ts'
import { copyOf, noPeer } from '../../blocks/machine/return-support.ts'
import { ask, followUntil, memoryCa, newCsr, newGrant, renewingManager, serve } from '../../blocks/machine/support.ts'
import { tempDir } from '../../support/temp-dir.ts'
import { until } from '../../support/until.ts'
import { freePort } from '../support/free-port.ts'
import { describePeer, needs, program } from '../support/needs.ts'

const SIGNING = {
  default: { usages: ['signing', 'key encipherment', 'server auth', 'client auth'], expiry: '2160h' },
  profiles: { CA: { usages: ['cert sign', 'crl sign'], expiry: '8760h', ca_constraint: { is_ca: true } } },
}

/** Makes a company's root and its intermediates, and starts cfssl with the last of them. */
async function startCompanyCa(intermediates: readonly string[] = []) {
  const cwd = tempDir()
  const read = (name: string): string => readFileSync(join(cwd, name), 'utf8')
  const make = (name: string, command: string, more: object = {}) => {
    const input = JSON.stringify({ CN: name, key: { algo: 'ecdsa', size: 256 }, ...more })
    execSync(`${program('cfssl')} ${command} - | cfssljson -bare ${name}`, { cwd, input, stdio: 'pipe' })
    return { root: read(`${name}.pem`), key: read(`${name}-key.pem`) }
  }
  const makeWithOpenssl = (name: string, more = '') => {
    const kind = '-x509 -newkey ec -pkeyopt ec_paramgen_curve:P-256 -nodes -days 3650'
    const files = `-keyout ${name}.key -out ${name}.pem`
    execSync(`openssl req ${kind} -subj /CN=${name} -addext keyUsage=critical,keyCertSign ${more} ${files}`, {
      cwd,
      stdio: 'pipe',
    })
    return { root: read(`${name}.pem`), key: read(`${name}.key`) }
  }
  let issuer = 'root'
  const signedBy = (): string => `-ca ${issuer}.pem -ca-key ${issuer}-key.pem -config cfssl.json`
  const { root } = make(issuer, 'genkey -initca')
  for (const [depth, name] of intermediates.entries()) {
    const profiles = { CA: { ...SIGNING.profiles.CA, expiry: `${8760 - depth}h` } }
    writeFileSync(join(cwd, 'cfssl.json'), JSON.stringify({ signing: { ...SIGNING, profiles } }))
    make(name, `gencert ${signedBy()} -profile CA`)
    issuer = name
  }
  writeFileSync(join(cwd, 'cfssl.json'), JSON.stringify({ signing: SIGNING }))
  make('server', `gencert ${signedBy()}`, { hosts: ['127.0.0.1'] })
  const port = await freePort()
  const flags = `serve -address 127.0.0.1 -port ${port} ${signedBy()} -tls-cert server.pem -tls-key server-key.pem`
  const server = spawn(program('cfssl'), flags.split(' '), { cwd, stdio: 'ignore' })
  onTestFinished(() => void server.kill('SIGKILL'))
  const urls = [`https://127.0.0.1:${port}/api/v1/cfssl/sign`]
  const external = { urls, intermediates: intermediates.map((name) => read(`${name}.pem`)) }
  const warning = vi.spyOn(process, 'emitWarning').mockReturnValue()
  onTestFinished(() => warning.mockRestore())
  await until('cfssl answers', async () => {
    const outcome = await memoryCa({ root, external }).catch((error: unknown) => error as { readonly code: string })
    return !('code' in outcome) || outcome.code !== 'EXTERNAL_CA_UNREACHABLE'
  })
  warning.mockClear()
  return { root, external, make, makeWithOpenssl, warning }
}

describePeer('openCa with cfssl', needs('cfssl', 'openssl'), () => {
  it.each([[['issuing']], [['upper', 'issuing']]])('signs and evicts through the intermediates %j', async (names) => {
    const { root, external, warning } = await startCompanyCa(names)
    await expect(
      openCa({
        store: memoryStore(),
        root,
        external: { urls: external.urls, serverRoots: root + external.intermediates.join('') },
      }),
    ).rejects.toThrow('external.intermediates')
    // The file has the root too, the wrong order, and Windows line ends.
    const intermediates = Buffer.from((root + external.intermediates.join('')).replaceAll('\n', '\r\n'))
    const ca = await memoryCa({ root, external: { ...external, intermediates } })
    expect(warning).toHaveBeenCalledWith(expect.any(String), { code: 'LEASTWISE_ROOT_IRREPLACEABLE' })
    const { join: addMachine } = await renewingManager(ca)
    const [service, client] = [await addMachine('manager'), await addMachine()]
    await client.renewNow()
    const url = await serve(service, (incoming) => service.peerOf(incoming).role)
    await service.updateEvictions(await ca.evictions())
    expect(await ask(url, client.clientOptions())).toBe('worker')
    await ca.evict(client.nodeId)
    await service.updateEvictions(await ca.evictions())
    expect(await ask(url, client.clientOptions()).catch(() => 'PEER_EVICTED')).toBe('PEER_EVICTED')
  })

  it('keeps the zone of a worker that returns after its expiry, with the longest request', async () => {
    const { root, external } = await startCompanyCa()
    const [ca, grant] = [await memoryCa({ root, external }), newGrant()]
    let former = createNodeKey()
    await ca.sign(await createCsr(former), { ...grant, zone: 'pay' })
    let keyLinks = new Uint8Array()
    for (let count = 0; count < 16; count += 1) {
      const next = createNodeKey()
      keyLinks = await addKeyLink(keyLinks, { ...grant, clusterId: ca.clusterId, former, nextKey: next.publicKey })
      former = next
    }
    const request = await createReturnRequest(former, { ...grant, at: Date.now(), keyLinks })
    const { subject, subjectAltName } = new X509Certificate(await ca.renew(request, noPeer))
    expect(subject).toContain(`CN=${grant.nodeId}`)
    expect(subjectAltName).toContain(`${grant.nodeId}.pay.${ca.clusterId}`)
  })

  it('rotates from a stored root to a cfssl server with an intermediate', async () => {
    const { root, external, make } = await startCompanyCa(['issuing'])
    const ca = await memoryCa({ ...make('first', 'genkey -initca'), external })
    const me = await (await renewingManager(ca)).join()
    await ca.rotateRoot({ root })
    await followUntil(ca, [me], 'the end of the rotation', () => me.trustBundle === root)
    await me.renewNow()
  })

  it.each(['from', 'to'])('locks the thief of a backup out with an exposed rotation %s cfssl', async (direction) => {
    const { root, external, make } = await startCompanyCa()
    const [store, own] = [memoryStore(), make('own', 'genkey -initca')]
    const [first, next] = direction === 'from' ? [{ root }, own] : [own, { root }]
    const ca = await memoryCa({ ...first, external, store })
    const { manager, url, renew, join: addMachine } = await renewingManager(ca)
    const worker = await addMachine()
    const stolen = await memoryCa({ ...first, external, store: await copyOf(store, 'ca') })
    const forge = async (csr: string) => await stolen.sign(csr, { nodeId: worker.nodeId, role: 'worker' })
    await using thief = await openIdentity({ store: memoryStore(), trustBundle: first.root, join: forge, renew })
    const asThief = { ...thief.tls(), rejectUnauthorized: false, agent: false }
    expect(await ask(url, asThief)).toBe('worker')

    await ca.rotateRoot({ ...next, exposed: true })
    expect(await ask(`${url}/renew`, asThief, await newCsr())).toBe('NODE_UNKNOWN')
    await followUntil(ca, [worker], 'the end of the rotation', () =>
      [worker, manager].every(({ trustBundle }) => trustBundle === next.root),
    )
    expect(await ask(url, asThief).catch(() => 'PEER_UNTRUSTED')).toBe('PEER_UNTRUSTED')
    // The backup has the key that signs the lists too.
    await expect(worker.updateEvictions(await stolen.evictions())).rejects.toThrow()
    await worker.renewNow()
    expect(await ask(url, worker.clientOptions())).toBe('worker')
  })

  it.each(['a root of cfssl', 'only a key'])(
    'leaves cfssl with %s, and then reaches a root of OpenSSL',
    async (way) => {
      const { root, external, make, makeWithOpenssl, warning } = await startCompanyCa()
      const ca = await memoryCa({ root, external })
      const me = await (await renewingManager(ca)).join()
      const own = makeWithOpenssl('own')
      await expect(ca.rotateRoot(own)).rejects.toThrow('make the new root with cfssl genkey -initca')
      const made = make('next', 'genkey -initca')
      for (const target of [way === 'only a key' ? { key: made.key } : made, own]) {
        await ca.rotateRoot(target)
        const next = ca.nextRoot
        await followUntil(ca, [me], 'the end of the rotation', () => me.trustBundle === next)
      }
      expect([ca.trustBundle, warning.mock.calls]).toEqual([own.root, []])
      await ca.rotateRoot(makeWithOpenssl('flat', '-addext basicConstraints=critical,CA:TRUE,pathlen:0'))
      expect(warning).toHaveBeenCalledWith(expect.stringContaining('path length 0'), expect.anything())
    },
  )
})

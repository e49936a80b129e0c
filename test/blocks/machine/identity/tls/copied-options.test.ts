import { X509Certificate } from 'node:crypto'
import { once } from 'node:events'
import { Agent, createServer } from 'node:https'
import { createConnection, Socket } from 'node:net'
import { type ConnectionOptions, connect, createSecureContext, type SecureVersion, TLSSocket } from 'node:tls'
import { memoryStore, openIdentity } from 'leastwise/identity/node'
import { describe, expect, it, onTestFinished } from 'vitest'
import { ask, closedAtEnd, listen, machineOptions, memoryCa } from '../../support.ts'

/** Starts a server of another CA. It answers with the serial number of its client's certificate. */
async function setUp(maxVersion: SecureVersion = 'TLSv1.3') {
  const [ca, serverCa] = [await memoryCa(), await memoryCa()]
  const me = closedAtEnd(await openIdentity(machineOptions(ca)))
  const own = closedAtEnd(await openIdentity({ store: memoryStore(), ca: serverCa }))
  const sockets = new Set<unknown>()
  const options = own.tls({ ca: ca.trustBundle, requestCert: true, rejectUnauthorized: false, maxVersion })
  const server = createServer(options, ({ socket }, response) => {
    sockets.add(socket)
    const certificate = socket instanceof TLSSocket ? socket.getPeerX509Certificate() : undefined
    response.end(certificate?.serialNumber ?? 'none')
  })
  const url = await listen(server)
  return {
    me,
    url,
    sockets,
    trust: { ca: serverCa.trustBundle, servername: 'swarm-manager' },
    serial: (): string => new X509Certificate(me.certificate).serialNumber,
    revokeServer: async (): Promise<string> => {
      await serverCa.evict(own.nodeId)
      return await serverCa.crl()
    },
  }
}

/** Starts TLS on a socket that is open already, as PostgreSQL's drivers and the agents for proxies do. */
async function startTls(url: string, options: ConnectionOptions): Promise<boolean> {
  const socket = createConnection(Number(new URL(url).port), '127.0.0.1')
  onTestFinished(() => void socket.destroy())
  await once(socket, 'connect')
  const secure = connect({ ...options, socket })
  await once(secure, 'secureConnect')
  return secure.authorized
}

describe('a copy of the options of identity.tls', () => {
  it('shows each new certificate, and none after close', async () => {
    const { me, url, trust, serial } = await setUp()
    const agent = new Agent(me.tls(trust))
    const first = await ask(url, { agent })
    expect(first).toBe(serial())
    await me.renewNow()
    expect([await ask(url, { agent }), serial() === first]).toEqual([serial(), false])
    await me.close()
    expect(await ask(url, { agent })).toBe('none')
  })

  it('follows a getter ca, and trusts nobody while that is empty', async () => {
    const { me, url, trust, serial } = await setUp()
    let roots = me.trustBundle
    const options = me.tls({
      servername: trust.servername,
      get ca() {
        return roots
      },
    })
    const agent = new Agent(options)
    await expect(ask(url, { agent })).rejects.toThrow(/self.signed|unable to/)
    roots = trust.ca
    expect(await ask(url, { agent })).toBe(serial())
    roots = ''
    await expect(ask(url, { agent })).rejects.toThrow(/self.signed|unable to/)
  })

  it('follows a list of roots that changes in place', async () => {
    const { me, url, trust, serial } = await setUp()
    const ca = [trust.ca]
    const agent = new Agent(me.tls({ ...trust, ca }))
    expect(await ask(url, { agent })).toBe(serial())
    ca[0] = me.trustBundle
    await expect(ask(url, { agent })).rejects.toThrow(/self.signed|unable to/)
  })

  it('trusts no root that is added to an equal list of other options', async () => {
    const { me, url, trust, serial } = await setUp()
    const [growing, fixed] = [[me.trustBundle], [me.trustBundle]]
    const wideAgent = new Agent(me.tls({ ...trust, ca: growing }))
    const narrowAgent = new Agent(me.tls({ ...trust, ca: fixed }))
    growing.push(trust.ca)
    expect(await ask(url, { agent: wideAgent })).toBe(serial())
    await expect(ask(url, { agent: narrowAgent })).rejects.toThrow(TypeError)
  })

  it('keeps the process alive if a getter begins to throw while a connection starts', async () => {
    const { me, url, trust } = await setUp()
    let isMissing = false
    const options = me.tls({
      host: '127.0.0.1',
      port: Number(new URL(url).port),
      servername: trust.servername,
      get ca() {
        if (isMissing) throw new Error('the file is missing')
        return trust.ca
      },
    })
    const [plain, changed] = [connect({ ...options }), connect({ ...options, ca: me.trustBundle })]
    onTestFinished(() => void plain.destroy())
    isMissing = true
    await Promise.all([once(plain, 'secureConnect'), expect(once(changed, 'secureConnect')).rejects.toThrow('missing')])
  })

  it('refuses to connect with a setting that TLS would ignore, and sends nothing', async () => {
    const { me, url, trust, sockets, revokeServer } = await setUp()
    const added = { ca: me.trustBundle, cert: trust.ca, crl: await revokeServer(), maxVersion: 'TLSv1.2' } as const
    for (const [name, value] of Object.entries(added))
      await expect(ask(url, { ...me.tls(trust), [name]: value })).rejects.toThrow(`${name} was set on a copy`)
    await expect(ask(url, { agent: new Agent(me.tls(trust)), crl: added.crl })).rejects.toThrow('crl was set on a copy')
    expect(sockets.size).toBe(0)
  })

  it('refuses an added setting also where TLS starts on an open socket', async () => {
    const { me, url, trust, revokeServer } = await setUp()
    const added = { ca: me.trustBundle, cert: trust.ca, crl: await revokeServer(), maxVersion: 'TLSv1.2' } as const
    for (const [name, value] of Object.entries(added))
      await expect(startTls(url, { ...me.tls(trust), [name]: value })).rejects.toThrow(`${name} was set on a copy`)
    await expect(startTls(url, me.tls({ ...trust, crl: added.crl }))).rejects.toThrow('revoked')
  })

  it('refuses an added setting in new TLSSocket', async () => {
    const { me, trust, revokeServer } = await setUp()
    const secure = new TLSSocket(new Socket(), { ...me.tls(trust), crl: await revokeServer() })
    await expect(once(secure, 'close')).rejects.toThrow('crl was set on a copy')
  })

  it('connects with an added minVersion that the server meets, and with an empty crl', async () => {
    const { me, url, trust, serial } = await setUp()
    const hardened = { minVersion: 'TLSv1.3' as const, crl: [] }
    expect(await ask(url, { ...me.tls(trust), ...hardened })).toBe(serial())
    expect(await ask(url, { ...me.tls(trust), agent: new Agent(hardened) })).toBe(serial())
    expect(await startTls(url, { ...me.tls(trust), ...hardened })).toBe(true)
  })

  it('sends nothing to a server below an added minVersion', async () => {
    const { me, url, trust, sockets, serial } = await setUp('TLSv1.2')
    const options = { ...me.tls(trust), minVersion: 'TLSv1.3' } as const
    const refusal = { code: 'EPROTO', message: expect.stringContaining('has chosen TLSv1.2') as unknown }
    await expect(ask(url, options)).rejects.toMatchObject(refusal)
    await expect(ask(url, { ...options, rejectUnauthorized: false })).rejects.toMatchObject(refusal)
    await expect(startTls(url, options)).rejects.toMatchObject(refusal)

    const plain = createConnection(Number(new URL(url).port), '127.0.0.1')
    await once(plain, 'connect')
    const secure = new TLSSocket(plain, options)
    secure.write('GET / HTTP/1.0\r\n\r\n')
    await expect(once(secure, 'secure')).rejects.toMatchObject(refusal)

    expect(await ask(url, { ...options, minVersion: 'TLSv1.1' })).toBe(serial())
    expect(sockets.size).toBe(1)
  })

  it.each(['1.3', 'SSLv3', 'tlsv1.3', 772])('refuses the added minVersion %s, which is no version', async (value) => {
    const { me, url, trust } = await setUp()
    const options = { ...me.tls(trust), minVersion: value as SecureVersion }
    await expect(ask(url, options)).rejects.toThrow('minVersion was set on a copy')
  })

  it('keeps the crl of the argument beside an added empty one', async () => {
    const { me, url, trust, revokeServer } = await setUp()
    const options = me.tls({ ...trust, crl: await revokeServer() })
    await expect(ask(url, { ...options, crl: [] })).rejects.toThrow('revoked')
  })

  it('starts TLS on an open socket with an unchanged copy, also after a renewal', async () => {
    const { me, url, trust } = await setUp()
    const copy = { ...me.tls(trust) }
    expect(await startTls(url, copy)).toBe(true)
    await me.renewNow()
    expect(await startTls(url, copy)).toBe(true)
  })

  it('keeps a crl of the argument, of the result, and of a second call, and gives it to no other options', async () => {
    const { me, url, trust, serial, revokeServer } = await setUp()
    const [crl, earlierAgent] = [await revokeServer(), new Agent(me.tls(trust))]
    const withCrl = [
      me.tls({ ...trust, crl }),
      Object.assign(me.tls(trust), { crl }),
      me.tls({ ...me.tls(trust), crl }),
    ]
    for (const options of withCrl) await expect(ask(url, { agent: new Agent(options) })).rejects.toThrow('revoked')
    expect(await ask(url, { agent: earlierAgent })).toBe(serial())
  })

  it('takes a later ca if the argument had none', async () => {
    const { me, url, trust, serial } = await setUp()
    expect(await ask(url, { ...me.tls(), ...trust })).toBe(serial())
  })

  it("keeps the caller's secureContext", async () => {
    const { me, trust } = await setUp()
    const secureContext = createSecureContext()
    expect(me.tls({ ...trust, secureContext }).secureContext).toBe(secureContext)
  })

  it("runs the check of a request beside an agent's options", async () => {
    const { me, url, trust } = await setUp()
    const request = { agent: new Agent(me.tls(trust)), checkServerIdentity: () => new Error('not pinned') }
    await expect(ask(url, request)).rejects.toThrow('not pinned')
  })

  it('shares a kept connection with options that are alike, until the renewal', async () => {
    const { me, url, trust, sockets, serial } = await setUp()
    const agent = new Agent({ keepAlive: true })
    onTestFinished(() => agent.destroy())
    const call = async (): Promise<string> => await ask(url, { ...me.tls(trust), agent })
    expect([await call(), await call(), sockets.size]).toEqual([serial(), serial(), 1])
    await me.renewNow()
    expect([await call(), sockets.size]).toEqual([serial(), 2])
  })
})

import { X509Certificate } from 'node:crypto'
import { text } from 'node:stream/consumers'
import { type ConnectionOptions, connect, createServer, getCACertificates, setDefaultCACertificates } from 'node:tls'
import { memoryStore, openIdentity } from 'leastwise/identity/node'
import { describe, expect, it, onTestFinished, vi } from 'vitest'
import { addressOf, codeOf } from '../../grpc-support.ts'
import { closedAtEnd, machineOptions, memoryCa, wrong } from '../../support.ts'

/** Starts a server with a certificate of another CA. It answers with the serial number of its verified client. */
async function startDatabase(clientRoots: string) {
  const own = closedAtEnd(await openIdentity({ store: memoryStore(), ca: await memoryCa() }))
  const server = createServer(own.tls({ ca: clientRoots, requestCert: true }), (socket) =>
    socket.on('error', String).end(socket.getPeerCertificate().serialNumber),
  )
  const port = Number((await addressOf(server)).split(':')[1])
  const logIn = async (options: ConnectionOptions): Promise<string> =>
    await text(connect({ ...options, host: '127.0.0.1', port })).catch(codeOf)
  return { trust: { ca: own.trustBundle, servername: 'swarm-manager' }, logIn }
}

describe('identity.tls', () => {
  it('logs in with each new certificate, directly also with connect, and with none after close', async () => {
    const [ca, through] = [await memoryCa(), vi.fn()]
    const me = closedAtEnd(await openIdentity({ ...machineOptions(ca), connect: through }))
    const { trust, logIn } = await startDatabase(ca.trustBundle)
    const options = me.tls(Object.freeze({ ...trust, cert: 'is replaced' }))
    const first = await logIn(options)
    expect(first).toBe(new X509Certificate(me.certificate).serialNumber)
    await me.renewNow()
    expect([await logIn(options), first]).toEqual([new X509Certificate(me.certificate).serialNumber, first])
    expect(through).not.toHaveBeenCalled()
    expect(() => me.tls(wrong(ca.trustBundle))).toThrow('identity.tls: options must be an object, but is a string')
    await me.close()
    expect([options.cert, options.key]).toEqual(['', ''])
    expect(() => me.tls()).toThrowCode('ALREADY_CLOSED')
  })

  it.each([undefined, null, ''])('refuses %j as ca, with which Node would trust the public CAs', async (ca) => {
    const me = closedAtEnd(await openIdentity(machineOptions(await memoryCa())))
    expect(() => me.tls({ ca })).toThrow('identity.tls: ca is empty')
  })

  it('refuses an inherited or hidden ca, which Node would ignore', async () => {
    const me = closedAtEnd(await openIdentity(machineOptions(await memoryCa())))
    const inherited = [me.trustBundle, undefined].map((ca) => Object.create({ ca }) as object)
    const behindProxy = new Proxy({}, { get: (_, name) => (name === 'ca' ? me.trustBundle : undefined) })
    for (const options of [...inherited, behindProxy, Object.defineProperty({}, 'ca', { value: me.trustBundle })])
      expect(() => me.tls(options)).toThrow('ca is empty or inherited')
  })

  it('trusts nobody while a getter ca is empty', async () => {
    const ca = await memoryCa()
    const me = closedAtEnd(await openIdentity(machineOptions(ca)))
    const { trust, logIn } = await startDatabase(ca.trustBundle)
    const defaultRoots = getCACertificates()
    setDefaultCACertificates([trust.ca])
    onTestFinished(() => setDefaultCACertificates(defaultRoots))
    let roots = trust.ca
    const options = me.tls({
      servername: trust.servername,
      get ca() {
        return roots
      },
    })
    const { serialNumber } = new X509Certificate(me.certificate)
    expect([await logIn(options), await logIn(me.tls({ servername: trust.servername }))]).toEqual([
      serialNumber,
      serialNumber,
    ])
    roots = ''
    expect(await logIn(options)).toMatch(/^(SELF_SIGNED_CERT_IN_CHAIN|UNABLE_TO_VERIFY_LEAF_SIGNATURE)$/)
  })

  it('gives the getters to a clone of the same prototype, which can still take another certificate', async () => {
    const me = closedAtEnd(await openIdentity(machineOptions(await memoryCa())))
    const options = me.tls({ servername: 'db' })
    const cloneOf = (from: object) =>
      Object.assign(Object.create(Object.getPrototypeOf(from) as object), from) as { cert: string; key: string }
    const [clone, changed, first] = [cloneOf(cloneOf(options)), cloneOf(options), options.cert]
    changed.cert = 'another'
    await me.renewNow()
    expect(options.cert).not.toBe(first)
    expect({ ...clone }).toStrictEqual({ servername: 'db', session: undefined, cert: options.cert, key: options.key })
    expect({ ...changed }.cert).toBe('another')
    expect(structuredClone(options)).toStrictEqual({ ...options, key: new Uint8Array(options.key as Buffer) })
  })

  it('refuses a man in the middle with another CA or another name, and trusts no node by default', async () => {
    const ca = await memoryCa()
    const me = closedAtEnd(await openIdentity(machineOptions(ca)))
    const [real, impostor] = [await startDatabase(ca.trustBundle), await startDatabase(ca.trustBundle)]
    expect(await impostor.logIn(me.tls(real.trust))).toMatch(/UNABLE_TO|SELF_SIGNED/)
    expect(await real.logIn(me.tls({ ...real.trust, servername: 'db.example' }))).toBe('ERR_TLS_CERT_ALTNAME_INVALID')
    expect(Object.keys(me.tls())).toEqual(['session', 'cert', 'key'])
  })
})

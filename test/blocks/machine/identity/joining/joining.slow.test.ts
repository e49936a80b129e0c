import { readdirSync, rmSync } from 'node:fs'
import type { IncomingMessage, ServerResponse } from 'node:http'
import { createServer, get } from 'node:https'
import { join as joinPath } from 'node:path'
import { text } from 'node:stream/consumers'
import {
  anonymousContextOptions,
  type JoiningIdentityOptions,
  memoryStore,
  openIdentity,
} from 'leastwise/identity/node/parts'
import { parseCertificate } from 'leastwise/identity/parts'
import { openJoinTokens } from 'leastwise/tokens/node'
import { describe, expect, it, vi } from 'vitest'
import { secureContextOptions } from '../../../../../blocks/mtls/src/tls/options/tls-options.ts'
import { manualClock } from '../../../../support/manual-clock.ts'
import { tempDir } from '../../../../support/temp-dir.ts'
import { testCluster } from '../../../../support/test-authority.ts'
import { until } from '../../../../support/until.ts'
import {
  ask,
  closedAtEnd,
  listen,
  machineOptions,
  newCsr,
  newGrant,
  serve,
  testCa,
  testMachine,
  wrong,
} from '../../support.ts'

const DAY_MS = 86_400_000
const stranger = secureContextOptions(await (await testCluster()).issue({ role: 'manager' }))

/** An HTTPS server with a certificate of another CA. */
const anyServer = async (answer: (incoming: IncomingMessage, response: ServerResponse) => unknown): Promise<string> =>
  await listen(createServer(stranger, (incoming, response) => void answer(incoming, response)))

/** A manager with its server, and the options of a machine that joins it with a token. */
async function hostAndMachine() {
  const ca = await testCa()
  const tokens = closedAtEnd(await openJoinTokens({ directory: tempDir(), trustBundle: ca.trustBundle }))
  const manager = closedAtEnd(await openIdentity({ directory: tempDir(), ca }))
  const url = await serve(manager, async (incoming) => {
    if (incoming.url === '/trust') return ca.trustBundle
    if (incoming.url === '/renew') return await ca.sign(await text(incoming), manager.peerOf(incoming))
    const { csr, token } = JSON.parse(await text(incoming)) as { readonly csr: string; readonly token: string }
    return await ca.sign(csr, await tokens.redeem(token, { csr }))
  })
  const { token } = await tokens.create({ role: 'worker' })
  const joinAt = (base: string) =>
    vi.fn<JoiningIdentityOptions['renew']>(
      async (csr, options) => await ask(`${base}/join`, options, JSON.stringify({ csr, token })),
    )
  const renew: JoiningIdentityOptions['renew'] = async (csr, options) => await ask(`${url}/renew`, options, csr)
  return {
    ca,
    tokens,
    url,
    joinAt,
    machine: { directory: tempDir(), token, trustBundle: `${url}/trust`, join: joinAt(url), renew },
  }
}

describe('a join', () => {
  it('works over HTTPS, and later starts need no token and no server', async () => {
    const { ca, machine } = await hostAndMachine()
    const first = await openIdentity(machine)
    expect(first).toMatchObject({ role: 'worker', clusterId: ca.clusterId, trustBundle: ca.trustBundle })
    const before = parseCertificate(first.certificate)
    await first.renewNow()
    expect(parseCertificate(first.certificate).publicKey).not.toEqual(before.publicKey)
    await first.close()
    const trustBundle = vi.fn(async () => await Promise.reject(new Error('unreachable')))
    const again = closedAtEnd(await openIdentity({ ...machine, token: '', trustBundle }))
    expect([again.nodeId, again.certificate]).toEqual([first.nodeId, first.certificate])
    expect([machine.join.mock.calls.length, trustBundle.mock.calls.length]).toEqual([1, 0])
  })

  it('downloads the bundle from any server, also with CRLF line ends, and sends no credential', async () => {
    const { ca, machine } = await hostAndMachine()
    const seen: unknown[] = []
    const url = await anyServer(({ method, url: path, headers }, response) => {
      seen.push([method, path, Object.keys(headers).toSorted()])
      response.end(ca.trustBundle.replaceAll('\n', '\r\n'))
    })
    closedAtEnd(await openIdentity({ ...machine, token: `${machine.token}\n`, trustBundle: new URL('/ca.pem', url) }))
    expect(seen).toEqual([['GET', '/ca.pem', ['connection', 'host', 'user-agent']]])
  })

  it('sends nothing if the bundle does not match the token, or has an extra root', async () => {
    const { ca, machine } = await hostAndMachine()
    const other = (await testCa()).trustBundle
    for (const bundle of [other, ca.trustBundle + other]) {
      const url = await anyServer((_incoming, response) => response.end(bundle))
      for (const trustBundle of [url, bundle, async () => await Promise.resolve(bundle)])
        await expect(openIdentity({ ...machine, trustBundle })).rejects.toThrowCode('CA_DIGEST_MISMATCH')
    }
    await expect(openIdentity({ ...machine, token: undefined })).rejects.toThrowCode('TOKEN_NEEDED')
    await expect(openIdentity({ ...machine, token: machine.token.slice(0, -1) })).rejects.toThrowCode('TOKEN_MALFORMED')
    expect(machine.join).not.toHaveBeenCalled()
    expect(readdirSync(machine.directory)).toEqual([])
  })

  it('does not send the token to a server that only relays the bundle, or to a worker', async () => {
    const { ca, machine, joinAt } = await hostAndMachine()
    const answer = vi.fn(() => '')
    for (const url of [await anyServer(answer), await serve(await testMachine(ca), answer)])
      await expect(openIdentity({ ...machine, join: joinAt(url) })).rejects.toThrow(/certificate|altnames/)
    expect(answer).not.toHaveBeenCalled()
  })

  it('names the cause if the bundle cannot be downloaded', async () => {
    const { machine } = await hostAndMachine()
    const from = async (answer: Parameters<typeof anyServer>[0], more: object = {}) =>
      await openIdentity({ ...machine, ...more, trustBundle: await anyServer(answer) })
    await expect(from((_, response) => response.writeHead(302, { location: '/a' }).end())).rejects.toThrow('status 302')
    await expect(from((_, response) => response.end('<html>'))).rejects.toThrowCode('TRUST_BUNDLE_MALFORMED')
    await expect(from((_, response) => response.write('A'.repeat(100_000)))).rejects.toThrowCode(
      'TRUST_BUNDLE_TOO_LARGE',
    )
    await expect(from(({ socket }) => socket.destroy())).rejects.toThrowCode('TRUST_BUNDLE_UNAVAILABLE')
    const clock = manualClock(Date.now())
    const stall: Parameters<typeof anyServer>[0] = (_, response) =>
      response.write('A', () => void clock.advance(60_000))
    await expect(from(stall, { clock })).rejects.toThrow('did not answer in time')
    for (const trustBundle of ['http://127.0.0.1/', wrong(7)])
      await expect(openIdentity({ ...machine, trustBundle })).rejects.toThrow(TypeError)
  })

  it('can be repeated with a single-use token after its answer was lost', async () => {
    const { machine, tokens } = await hostAndMachine()
    const lost: typeof machine.renew = async (csr, options) => {
      await machine.join(csr, options)
      throw new Error('connection lost')
    }
    await expect(openIdentity({ ...machine, join: lost })).rejects.toThrow('connection lost')
    closedAtEnd(await openIdentity(machine))
    expect(tokens.list()).toMatchObject([{ uses: 1 }])
  })

  it('stores no answer that is not a certificate of this CA for its own key', async () => {
    const [ca, other] = [await testCa(), await testCa()]
    const machine = machineOptions(ca)
    const answering = async (join: (csr: string) => unknown) => await openIdentity({ ...machine, join: wrong(join) })
    await expect(answering(async () => await ca.sign(await newCsr(), newGrant()))).rejects.toThrowCode(
      'ISSUED_KEY_MISMATCH',
    )
    await expect(answering(async (csr) => await other.sign(csr, newGrant()))).rejects.toThrowCode('PEER_UNTRUSTED')
    await expect(answering(() => 'forbidden')).rejects.toThrowCode('CERTIFICATE_MALFORMED')
    await expect(answering(() => undefined)).rejects.toThrow(
      'the result of join must be PEM, DER or an object of @peculiar/x509, but is undefined',
    )
    closedAtEnd(await openIdentity(machine))
  })

  it('refuses a directory with an identity of another CA', async () => {
    const [{ machine }, other] = [await hostAndMachine(), await hostAndMachine()]
    const { directory, renew } = machine
    await (await openIdentity(machine)).close()
    for (const options of [
      { ca: other.ca },
      { renew, token: other.machine.token },
      { renew, trustBundle: other.ca.trustBundle },
    ])
      await expect(openIdentity({ directory, ...options })).rejects.toThrowCode('IDENTITY_OF_ANOTHER_CA')
  })

  it('reaches a server of node:https with anonymousContextOptions', async () => {
    const { ca, url } = await hostAndMachine()
    const response = await new Promise<IncomingMessage>((resolve, reject) =>
      get(`${url}/trust`, { ...anonymousContextOptions(ca.trustBundle), agent: false }, resolve).on('error', reject),
    )
    expect(await text(response)).toBe(ca.trustBundle)
  })
})

describe('a renewal', () => {
  async function renewing(more: Partial<JoiningIdentityOptions> = {}) {
    const clock = manualClock(Date.now())
    const ca = await testCa({ clock, lifetimeMs: 3_600_000 })
    const base = machineOptions(ca)
    const [renew, onRenewed, onRenewalFailed] = [vi.fn(base.renew), vi.fn(), vi.fn()]
    const options = { ...base, clock, renew, onRenewed, onRenewalFailed, ...more }
    return { clock, ca, renew, onRenewed, onRenewalFailed, options, me: closedAtEnd(await openIdentity(options)) }
  }

  it('starts before expiry, is retried after a failure, and survives a listener that throws', async () => {
    // With a directory, the moved clock would run on while the key is written.
    const inMemory = wrong({ directory: undefined, store: memoryStore() })
    const { clock, me, renew, onRenewed, onRenewalFailed } = await renewing(inMemory)
    using warning = vi.spyOn(process, 'emitWarning').mockReturnValue()
    const { certificate, expiresAt } = me
    renew.mockRejectedValueOnce(new Error('the server is down'))
    onRenewalFailed.mockRejectedValueOnce(new Error('a fault of the listener'))
    await clock.advance(20 * 60_000)
    expect(renew).not.toHaveBeenCalled()
    while (renew.mock.calls.length < 2) await clock.advance(30_000)
    await until('the renewal', () => onRenewed.mock.calls.length > 0)
    expect(clock.now()).toBeLessThan(expiresAt - 10 * 60_000)
    expect(me.certificate).not.toBe(certificate)
    expect(onRenewed.mock.calls).toEqual([[me.certificate]])
    expect(onRenewalFailed.mock.calls).toEqual([[new Error('the server is down')]])
    expect(warning).toHaveBeenCalledWith(
      expect.objectContaining({ code: 'LEASTWISE_LISTENER_FAILED', message: 'a fault of the listener' }),
    )
  })

  it('keeps the certificate if the answer is for another node', async () => {
    const { ca, me, renew } = await renewing()
    const { certificate } = me
    renew.mockImplementationOnce(async (csr) => await ca.sign(csr, newGrant()))
    await expect(me.renewNow()).rejects.toThrowCode('ISSUED_SUBJECT_MISMATCH')
    expect(me.certificate).toBe(certificate)
  })

  it.each(['a minute', 'close'])('that gets no answer ends after %s', async (end) => {
    const { clock, me, renew } = await renewing()
    renew.mockReturnValueOnce(new Promise(() => undefined))
    const renewal = me.renewNow()
    await until('the request', () => renew.mock.calls.length > 0)
    await (end === 'close' ? me.close() : clock.advance(60_000))
    await expect(renewal).rejects.toThrow(end === 'close' ? 'was closed' : 'the operation timed out')
    const timeout = { name: 'TimeoutError', code: 'MANAGER_UNREACHABLE', retryable: true }
    await expect(renewal).rejects.toMatchObject(end === 'close' ? { code: 'ALREADY_CLOSED' } : timeout)
    expect(renew.mock.calls[0]?.[1].signal.aborted).toBe(true)
  })

  it('is tried once at the start if the certificate has expired', async () => {
    const { clock, me, renew, options } = await renewing()
    await me.close()
    await clock.advance(DAY_MS)
    renew.mockRejectedValueOnce(new Error('refused'))
    await expect(openIdentity(options)).rejects.toThrowCode('IDENTITY_EXPIRED')
    const again = closedAtEnd(await openIdentity(options))
    expect(again.nodeId).toBe(me.nodeId)
    expect(again.expiresAt).toBeGreaterThan(clock.now())
  })
})

describe('the identity of the process with the CA', () => {
  it('does not open after its eviction, until its key file is removed', async () => {
    const directory = tempDir()
    const ca = await testCa({ directory })
    const first = await openIdentity({ directory, ca })
    await ca.evict(first.nodeId)
    await first.close()
    await expect(openIdentity({ directory, ca })).rejects.toThrowCode('NODE_EVICTED')
    rmSync(joinPath(directory, 'identity.key'))
    await using next = await openIdentity({ directory, ca })
    expect(next.role).toBe('manager')
    expect(next.nodeId).not.toBe(first.nodeId)
  })
})

// manager/test/peers/frameworks/global-agent.test.ts has the real package.
import { once } from 'node:events'
import http, { type IncomingMessage } from 'node:http'
import https, { type RequestOptions } from 'node:https'
import { syncBuiltinESMExports } from 'node:module'
import { text } from 'node:stream/consumers'
import { refuseOtherAgents, verifyOnAnyRoute } from '@leastwise/mtls/http/replaced-agents.ts'
import { sendHttpRequest } from '@leastwise/mtls/http/send-request.ts'
import { describe, expect, it, onTestFinished, vi } from 'vitest'
import { secureContextOptions } from '../../../../blocks/mtls/src/tls/options/tls-options.ts'
import { listenForTest } from '../../../support/forward-proxy.ts'
import { testCluster } from '../../../support/test-authority.ts'
import { ask } from '../../machine/support.ts'
import { openServer } from '../../protocol/support.ts'

const node = await (await testCluster()).issue({ role: 'manager' })

it('a join, a renewal and a secret without TLS use no function that a host can wrap', async () => {
  const wrapped = [vi.spyOn(http, 'request'), vi.spyOn(https, 'request'), vi.spyOn(globalThis, 'fetch')]
  syncBuiltinESMExports()
  onTestFinished(() => {
    for (const spy of wrapped) spy.mockRestore()
    syncBuiltinESMExports()
  })
  await (await (await openServer()).join()).renewNow()
  const host = await listenForTest(http.createServer((_request, response) => response.end()))
  const options = { maxBytes: 9, signal: new AbortController().signal }
  await sendHttpRequest(new URL(`http://${host}`), { ...options, hasSecret: true })
  for (const login of ['user', ':password']) await sendHttpRequest(new URL(`http://${login}@${host}`), options)
  for (const spy of wrapped) expect(spy).not.toHaveBeenCalled()
  await sendHttpRequest(new URL(`http://${host}`), options)
  expect(wrapped[2]).toHaveBeenCalledOnce()
})

it.each([
  ['a proxy', (refuse: () => never) => new Proxy(http.ClientRequest, { construct: refuse })],
  [
    'a subclass',
    (refuse: () => never) =>
      class extends http.ClientRequest {
        constructor() {
          super(refuse())
        }
      },
  ],
])('a mock that replaces ClientRequest with %s sees a request to Vault, but no join or renewal', async (_, replace) => {
  const { ClientRequest } = http
  const refuse = vi.fn((): never => {
    throw new Error('no mock matches')
  })
  Object.assign(http, { ClientRequest: replace(refuse) })
  onTestFinished(() => void Object.assign(http, { ClientRequest }))
  const signal = AbortSignal.timeout(60_000)
  await (await (await openServer()).join({ signal })).renewNow()
  expect(refuse).not.toHaveBeenCalled()
  const vault = new URL(`http://${await listenForTest(http.createServer((_request, response) => response.end()))}`)
  await expect(sendHttpRequest(vault, { maxBytes: 9, signal, hasSecret: true })).rejects.toThrow('no mock matches')
})

describe('a request whose agent skips the checks of TLS', () => {
  async function send(
    options: RequestOptions,
    agent = new https.Agent({ rejectUnauthorized: false, checkServerIdentity: () => undefined }),
  ) {
    let requests = 0
    const server = https.createServer(secureContextOptions(node), (_request, response) =>
      response.end(`answer ${(requests += 1)}`),
    )
    const url = `https://${await listenForTest(server)}`
    const sent = verifyOnAnyRoute((all) => https.request(url, { ...all, agent }), {
      rejectUnauthorized: true,
      ...options,
    })
    const result = await once(sent.end(), 'response').then(
      async ([response]) => await text(response as IncomingMessage),
      String,
    )
    await once(server.close(), 'close')
    return [result, requests]
  }
  const ca = node.trustBundle

  it('sends nothing to an untrusted server, unless it has asked for no verification', async () => {
    expect(await send({})).toEqual([expect.stringContaining('not trusted'), 0])
    expect(await send({ rejectUnauthorized: false })).toEqual(['answer 1', 1])
    expect(await send({ ca })).toEqual(['answer 1', 1])
  })

  it.each([
    ['swarm-ca', 'swarm-ca'],
    ['', '127.0.0.1'],
  ])('with the server name "%s" runs its own check for %s before the first byte', async (servername, checked) => {
    expect(await send({ ca, servername, checkServerIdentity: (name) => new Error(name) })).toEqual([
      `Error: ${checked}`,
      0,
    ])
  })

  it('runs its own check once, as with an ordinary agent', async () => {
    for (const agent of [undefined, new https.Agent()]) {
      const checkServerIdentity = vi.fn()
      expect(await send({ ca, checkServerIdentity }, agent)).toEqual(['answer 1', 1])
      expect(checkServerIdentity).toHaveBeenCalledOnce()
    }
  })
})

it('under global-agent, clientOptions reaches a server with our agent, and with no other', async () => {
  const { me, url } = await openServer()
  expect(Object.keys(me.clientOptions())).toEqual(['agent'])
  vi.stubGlobal('GLOBAL_AGENT', {})
  onTestFinished(() => void vi.unstubAllGlobals().unstubAllEnvs())
  expect(await ask(url, me.clientOptions())).toBe('host')
  const replaced = { rejectUnauthorized: false, ca: me.trustBundle, servername: 'swarm-ca', ...me.clientOptions() }
  // The empty roots and the invalid name each suffice.
  for (const own of [{ ca: me.trustBundle }, { servername: 'swarm-ca' }])
    await expect(ask(url, { ...replaced, agent: new https.Agent(own) })).rejects.toThrow('certificate')
  for (const value of ['false', '0']) {
    vi.stubEnv('GLOBAL_AGENT_FORCE_GLOBAL_AGENT', value)
    expect(refuseOtherAgents()).toEqual({})
  }
})

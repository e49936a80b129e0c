// A server whose signer, store and function `hosts` report each of their waits.

import { createPrivateKey } from 'node:crypto'
import { subscribe, unsubscribe } from 'node:diagnostics_channel'
import type { ServerResponse } from 'node:http'
import { type RequestOptions, request } from 'node:https'
import type { Role, Signer } from 'leastwise/identity'
import { createCsr } from 'leastwise/identity'
import { type CaNode, createNodeKey, memoryStore, openCa, openIdentity, type Store } from 'leastwise/identity/node'
import { openSecrets } from 'leastwise/secrets/node'
import { generateUnlockKey, openJoinTokens } from 'leastwise/tokens/node'
import { exportPrivateKey } from '../../../packages/identity/src/node/signer.ts'
import { closedAtEnd, listen, newGrant } from '../../blocks/machine/support.ts'
import { ANONYMOUS, V1 } from '../../blocks/protocol/support.ts'

export type Wait = 'body' | 'hosts' | 'signer' | 'store'
/** Gets what the server hands out, at the moment at which it does. */
export type HandOut = (text: string) => void
export type World = Awaited<ReturnType<typeof openWorld>>
export type Member = Awaited<ReturnType<World['addMember']>>

const REQUEST_START = 'http.server.request.start'

export async function openWorld(waitAt: (wait: Wait) => Promise<void>) {
  /** A call of another service waits twice: for its request, and for its response. */
  const slow =
    <Given extends unknown[], Result>(wait: Wait, service: (...given: Given) => Result | Promise<Result>) =>
    async (...given: Given): Promise<Result> => {
      await waitAt(wait)
      const result = await service(...given)
      await waitAt(wait)
      return result
    }
  const records = memoryStore()
  const store: Store = {
    ...records,
    read: slow('store', records.read),
    append: slow('store', records.append),
    pollMs: 60_000,
  }
  const root = createNodeKey()
  const key: Signer = { ...root, sign: slow('signer', root.sign) }
  const shared = { store, unlockKey: generateUnlockKey() }
  const ca = closedAtEnd(
    await openCa({ ...shared, key, hosts: slow('hosts', ({ role }: CaNode) => [`${role}.example`]) }),
  )
  const tokens = closedAtEnd(await openJoinTokens({ ...shared, trustBundle: ca.trustBundle }))
  const secrets = closedAtEnd(await openSecrets({ ...shared, ca }))
  const me = closedAtEnd(await openIdentity({ store: memoryStore(), ca }))
  const url = await listen(me.serveHttps({ tokens, secrets }))

  /** Adds a node with a task and a secret, which both have the node's id as their name. It also gets a new token. */
  async function addMember(role: Role) {
    const { nodeId } = newGrant()
    const signer = createNodeKey()
    const cert = await ca.sign(await createCsr(signer), { nodeId, role, zone: 'pay' })
    const privateKey = createPrivateKey({ key: Buffer.from(exportPrivateKey(signer)), format: 'der', type: 'pkcs8' })
    await secrets.put(nodeId, 'card number.', { zones: ['pay'] })
    await secrets.grant({ taskId: nodeId, nodeId, files: { card: nodeId } })
    // After this change, the next list needs the signer.
    await ca.evict(newGrant().nodeId)
    const tls = { cert, key: privateKey.export({ format: 'pem', type: 'pkcs8' }) }
    return { nodeId, role, clusterId: ca.clusterId, signer, tls, invitation: await tokens.create({ role: 'worker' }) }
  }

  /** Sends the body only after the server has got the head. It resolves when the server has ended its response. */
  async function post(route: string, tls: RequestOptions, message: object, handOut: HandOut): Promise<void> {
    const body = JSON.stringify(message)
    const options = { ...ANONYMOUS, ...tls, method: 'POST', headers: { 'content-length': body.length } }
    const sent = request(url + V1 + route, options).on('error', () => undefined)
    sent.flushHeaders()
    await new Promise<void>((resolve) => {
      subscribe(REQUEST_START, function onRequest(facts) {
        unsubscribe(REQUEST_START, onRequest)
        const { response } = facts as { response: ServerResponse }
        const end = (text: string): void => {
          if (!response.req.socket.destroyed) handOut(text)
          resolve()
        }
        Object.assign(response, { end })
        void waitAt('body').then(() => sent.end(body))
      })
    })
    sent.destroy()
  }
  return { ca, tokens, secrets, addMember, post }
}

// The agent of `request-cost.ts`. For each message it sends requests in one way, and answers with its processor time.
import { KeyObject, randomUUID, sign } from 'node:crypto'
import { on } from 'node:events'
import { exportJWK, generateKeyPair, SignJWT } from 'jose'
import { openAgent } from 'leastwise/agent'
import type { Way } from './request-cost.ts'

const CALLERS = 16
/** About the size of the signed part of a proof. */
const SIGNED_TEXT = 'a'.repeat(1200)

const [directory = '', manager = '', token = '', origin = '', count = ''] = process.argv.slice(2)
for (const name of ['http_proxy', 'HTTP_PROXY', 'all_proxy', 'ALL_PROXY']) Reflect.deleteProperty(process.env, name)
process.on('disconnect', () => process.exit())
const agent = await openAgent({ directory, managers: [manager], token })
const { privateKey, publicKey } = await generateKeyPair('ES256', { extractable: true })
const [jwk, key] = [await exportJWK(publicKey), KeyObject.from(privateKey)]

const senders: Record<Way, (url: string) => Promise<Response>> = {
  Leastwise: agent.http.fetch,
  signature: async (url) => {
    const signature = sign('sha256', Buffer.from(SIGNED_TEXT), key).toString('base64url')
    return await fetch(url, { headers: { dpop: `${SIGNED_TEXT}.${signature}` } })
  },
  jose: async (url) => {
    const jwt = new SignJWT({ htm: 'GET', htu: url }).setJti(randomUUID()).setIssuedAt()
    const dpop = await jwt.setProtectedHeader({ alg: 'ES256', typ: 'dpop+jwt', jwk }).sign(privateKey)
    return await fetch(url, { headers: { dpop } })
  },
}

process.send?.(jwk)
// oxlint-disable-next-line typescript/no-unsafe-class-instance-assignment -- Node's types hide that it is an emitter
for await (const [way] of on(process, 'message') as AsyncIterable<[Way]>) {
  const before = process.cpuUsage()
  const sendShare = async (): Promise<void> => {
    for (let sent = 0; sent < Number(count) / CALLERS; sent += 1)
      if ((await (await senders[way](`${origin}/${way}`)).text()) !== 'true') throw new Error(`${way} was refused`)
  }
  await Promise.all(Array.from({ length: CALLERS }, sendShare))
  const { user, system } = process.cpuUsage(before)
  process.send?.(user + system)
}

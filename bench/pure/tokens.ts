import { ok } from 'node:assert/strict'
import { hash, randomBytes, randomUUID } from 'node:crypto'
import { generateSecret, jwtVerify, SignJWT } from 'jose'
import { createCsr, selfSignedRoot } from 'leastwise/identity'
import { createNodeKey, systemPorts } from 'leastwise/identity/node'
import { mintJoinToken, redeemJoinToken, tokenRegistry } from 'leastwise/tokens'
import type { Area } from '../row.ts'
import { compare, FLOOR } from './compare.ts'

type Registry = typeof tokenRegistry.initial

/** A registry has at most 16,384 tokens. */
const [FEW, MANY] = [1000, 16_000]

/** The peer is a JWT, which neither counts its uses nor pins a root. */
export const tokens: Area = async function* (effort) {
  const [root, csr] = [await selfSignedRoot(createNodeKey(), systemPorts), await createCsr(createNodeKey())]
  const options = { ...systemPorts, trustBundle: root.pem }
  const joining = { ...options, csr }
  const mint = (before: Registry): { readonly registry: Registry; readonly token: string } => {
    const { token, events } = mintJoinToken(before, { role: 'worker' }, options)
    return { registry: events.reduce(tokenRegistry.evolve, before), token }
  }
  const among = (count: number): (() => Registry) => {
    let filled = tokenRegistry.initial
    for (let left = count; left > 0; left -= 1) filled = mint(filled).registry
    return () => {
      const { registry, token } = mint(filled)
      return redeemJoinToken(registry, token, joining).events.reduce(tokenRegistry.evolve, registry)
    }
  }
  const [key, known] = [await generateSecret('HS256'), new Set<string>()]
  const byJose = async (): Promise<unknown> => {
    const claims = new SignJWT({ role: 'worker', jti: randomUUID() }).setExpirationTime('1h')
    return await jwtVerify(await claims.setProtectedHeader({ alg: 'HS256' }).sign(key), key)
  }
  const floor = (): void => {
    const token = randomBytes(16).toString('hex')
    known.add(hash('sha256', token))
    ok(known.delete(hash('sha256', token)))
  }
  const others = [
    { name: 'jose', call: byJose },
    { name: FLOOR, call: floor, atMost: 7.5 },
  ]
  yield* compare('mint and redeem a token', among(0), others, effort)
  yield* compare(
    `the same among ${MANY} tokens`,
    among(MANY),
    [{ name: `among ${FEW}`, call: among(FEW), atMost: 3 }],
    effort,
  )
}

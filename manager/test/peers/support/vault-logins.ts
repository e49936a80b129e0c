import { expect, onTestFinished } from 'vitest'
import { freePort } from '../../../../test/peers/support/free-port.ts'
import { startServer } from '../../../../test/peers/support/image-servers.ts'
import { program } from '../../../../test/peers/support/needs.ts'
import { until } from '../../../../test/support/until.ts'

const ROOT_TOKEN = 'the-root-token'

/** Starts Vault with a role for the service `shop`, and returns a function that logs in with a JWT. */
export async function startVault(directory: string, issuer: string) {
  const port = await freePort()
  const dev = [
    '-dev',
    `-dev-root-token-id=${ROOT_TOKEN}`,
    '-dev-no-store-token',
    `-dev-listen-address=127.0.0.1:${port}`,
  ]
  const server = await startServer(port, [program('vault'), 'server', ...dev], directory)
  onTestFinished(async () => {
    await server[Symbol.asyncDispose]()
  })
  const post = async (
    path: string,
    body: object,
    headers: Record<string, string> = { 'x-vault-token': ROOT_TOKEN },
  ) => {
    const answer = await fetch(`http://127.0.0.1:${port}/v1/${path}`, {
      method: 'POST',
      headers,
      body: JSON.stringify(body),
    })
    await answer.arrayBuffer()
    return answer.ok
  }
  await until('Vault', async () => await post('sys/auth/jwt', { type: 'jwt' }))
  const subject = 'spiffe://prod.example/zone/api/service/shop'
  const role = {
    role_type: 'jwt',
    user_claim: 'sub',
    bound_audiences: 'vault',
    bound_subject: subject,
    token_ttl: '10m',
  }
  const configure = async () => await post('auth/jwt/config', { oidc_discovery_url: issuer })
  expect([await configure(), await post('auth/jwt/role/shop', role)]).toEqual([true, true])
  return { configure, logIn: async (jwt: string) => await post('auth/jwt/login', { role: 'shop', jwt }, {}) }
}

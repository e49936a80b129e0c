// Runs the functions of an example against mocks on loopback.
import { once } from 'node:events'
import { writeFileSync } from 'node:fs'
import { createServer, type IncomingHttpHeaders } from 'node:http'
import type { AddressInfo } from 'node:net'
import { join } from 'node:path'
import { type NewJoinRule, openManager } from 'leastwise'
import { openAgent } from 'leastwise/agent'
import { expect, it, onTestFinished } from 'vitest'
import { tempDir } from '../../../test/support/temp-dir.ts'
import { BASE, signer } from '../cluster/support/join-rule-rig.ts'

type JwtSource = (audience: string) => Promise<string>

const example = new URL('../../examples/programs/cloud-jwts.mjs', import.meta.url)
const { aws, azure, gce } = (await import(example.href)) as Record<
  'aws' | 'azure' | 'gce',
  (...place: string[]) => JwtSource
>

function sign(claims: object, seconds: number): string {
  const iat = Math.floor(Date.now() / 1000)
  return signer.sign({ iss: BASE.issuer, sub: 'machine', iat, exp: iat + seconds, ...claims })
}

async function startMetadata(
  answer: (query: URLSearchParams, headers: IncomingHttpHeaders) => string,
): Promise<string> {
  const server = createServer(({ url = '', headers }, response) => {
    response.end(answer(new URLSearchParams(url.split('?')[1]), headers))
  })
  onTestFinished(() => void server.close())
  await once(server.listen(0, '127.0.0.1'), 'listening')
  return `http://127.0.0.1:${(server.address() as AddressInfo).port}`
}

async function createRule(options: Partial<NewJoinRule>) {
  const manager = await openManager({ directory: tempDir(), listen: '127.0.0.1:0' })
  onTestFinished(manager.close)
  const { cluster, audience } = await manager.joinRules.create({ ...BASE, name: 'cloud', zone: 'vms', ...options })
  const directory = tempDir()
  /** Starts and stops an agent, and returns its zone. */
  const start = async (jwt: JwtSource) => {
    await using agent = await openAgent({
      directory,
      managers: [manager.address],
      join: { cluster, rule: 'cloud', jwt },
    })
    return manager.nodes.list({ id: agent.id })[0]?.zone
  }
  return { audience, start }
}

it('a machine of AWS joins by its account, and one of another account is refused', async () => {
  const { audience, start } = await createRule({ claims: { 'https://sts.amazonaws.com/.aws_account': '123' } })
  const machineOf = (account: string): JwtSource => {
    const jwt = sign({ aud: audience, jti: account, 'https://sts.amazonaws.com/': { aws_account: account } }, 300)
    const path = join(tempDir(), 'aws')
    const script = `case "$*" in "sts get-web-identity-token "*"--audience ${audience}") echo '{"WebIdentityToken":"${jwt}"}';; esac`
    writeFileSync(path, `#!/bin/sh\n${script}\n`, { mode: 0o700 })
    return aws(path)
  }
  expect(await start(machineOf('123'))).toBe('vms')
  await expect(start(machineOf('456'))).rejects.toThrowCode('JOIN_JWT_REJECTED')
})

it('a machine of GCE joins by its project, and one of another project is refused', async () => {
  const { start } = await createRule({ claims: { 'google.compute_engine.project_id': 'shop' } })
  const machineOf = async (project: string) =>
    gce(
      await startMetadata((query, headers) => {
        const google = query.get('format') === 'full' ? { compute_engine: { project_id: project } } : undefined
        return headers['metadata-flavor'] === 'Google' ? sign({ aud: query.get('audience'), google }, 3600) : ''
      }),
    )
  expect(await start(await machineOf('shop'))).toBe('vms')
  await expect(start(await machineOf('blog'))).rejects.toThrowCode('JOIN_JWT_REJECTED')
})

it('a machine of Azure joins with its cached JWT after each restart, if the rule allows that', async () => {
  const cached = new Map<unknown, string>()
  const metadata = await startMetadata((query, headers) => {
    const aud = query.get('resource')
    cached.set(aud, cached.get(aud) ?? sign({ aud, tid: 'tenant', oid: 'vm' }, 86_700))
    return JSON.stringify(headers['metadata'] === 'true' ? { access_token: cached.get(aud) } : {})
  })
  const machine = azure(metadata, 'tenant')
  const { start } = await createRule({ claims: { oid: 'vm' }, reusableJwts: true })
  expect([await start(machine), await start(machine), cached.size]).toEqual(['vms', 'vms', 1])
  await expect((await createRule({ claims: { oid: 'vm' } })).start(machine)).rejects.toThrowCode('JOIN_JWT_REJECTED')
})

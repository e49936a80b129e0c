import { createPrivateKey, X509Certificate } from 'node:crypto'
import { existsSync, readFileSync } from 'node:fs'
import { join } from 'node:path'
import { status } from '@grpc/grpc-js'
import { createLocalJWKSet, decodeJwt, decodeProtectedHeader, type JSONWebKeySet, jwtVerify } from 'jose'
import { type Manager, openNode } from 'leastwise'
import { describe, expect, it } from 'vitest'
import { until } from '../../../test/support/until.ts'
import { openRunCluster, sh, spiffeIdOf } from '../cluster/support/run-support.ts'
import { connectWorkload, fieldOf } from '../cluster/support/workload-client.ts'

const SHOP = spiffeIdOf('shop')
const DENIED = { code: status.PERMISSION_DENIED }

/** Makes all five calls, and follows the three streams and the files through a rotation of the keys. */
async function checkSocketIn(directory: string, manager: Manager): Promise<void> {
  const { open, jwt, validate } = connectWorkload(`unix://${directory}/..spiffe.sock`)
  const [svids, roots, keys] = [open('FetchX509SVID'), open('FetchX509Bundles'), open('FetchJWTBundles')]
  const [svid, firstRoots, firstKeys] = [fieldOf(await svids(), 1), fieldOf(await roots(), 2), fieldOf(await keys(), 1)]
  const domain = 'spiffe://prod.example'
  expect([svid, firstRoots, firstKeys].map((one) => String(fieldOf(one, 1)))).toEqual([SHOP, domain, domain])
  const key = createPrivateKey({ key: fieldOf(svid, 3), format: 'der', type: 'pkcs8' })
  expect(new X509Certificate(fieldOf(svid, 2)).checkPrivateKey(key)).toBe(true)
  expect(fieldOf(svid, 4).includes(new X509Certificate((await manager.ca.tasks()).pem).raw)).toBe(true)
  expect(fieldOf(firstRoots, 2)).toEqual(fieldOf(svid, 4))
  const keySet = createLocalJWKSet(JSON.parse(String(fieldOf(firstKeys, 2))) as JSONWebKeySet)
  expect((await jwtVerify(await jwt('vault'), keySet, { audience: 'vault' })).payload.sub).toBe(SHOP)
  expect(String(fieldOf(await validate('vault', await jwt('vault')), 1))).toBe(SHOP)
  await expect(jwt('bank')).rejects.toMatchObject(DENIED)

  const { current, next } = await manager.oidc.rotate()
  for (const stream of [roots, keys]) await until('the new bundle', async () => (await stream()).includes(next))
  const isNew = (certificate: Buffer): boolean => new X509Certificate(certificate).issuer.endsWith(current)
  await until('the new certificate', async () => isNew(fieldOf(await svids(), 1, 2)))
  await until('the new JWT', async () => decodeProtectedHeader(await jwt('vault')).kid === current)
  const read = (name: string): Buffer => readFileSync(join(directory, name))
  await until(
    'the new files',
    () => isNew(read('svid.pem')) && decodeProtectedHeader(String(read('jwt'))).kid === current,
  )
}

describe('the SPIFFE Workload API', { timeout: 90_000 }, () => {
  it('serves the program of leastwise run, until the grant is revoked', async () => {
    const { run, manager } = await openRunCluster()
    await manager.identities.grant({ service: 'shop', zone: 'api', audiences: ['vault'] })
    const flags = ['--service', 'shop', '--certificate', 'svid.pem', '--jwt', 'jwt=vault']
    const { printed, ended } = run(...flags, ...sh('echo "$SPIFFE_ENDPOINT_SOCKET"; sleep 600'))
    const [directory = ''] = await printed(/^unix:\/\/(.*)\/\.\.spiffe\.sock\n/)
    await checkSocketIn(directory, manager)
    await manager.identities.revoke({ service: 'shop', zone: 'api' })
    expect(await ended).toMatchObject({ code: 125, stderr: expect.stringContaining('IDENTITY_NOT_GRANTED') as string })
    expect(existsSync(directory)).toBe(false)
  })

  it('gives a program one JWT for several audiences, if each of them is granted', async () => {
    const { run, manager } = await openRunCluster()
    const grant = { service: 'shop', zone: 'api' }
    await manager.identities.grant({ ...grant, audiences: ['vault', 'billing'] })
    const { printed } = run('--service', 'shop', ...sh('echo "$SPIFFE_ENDPOINT_SOCKET"; sleep 600'))
    const { call, validate } = connectWorkload((await printed(/^(unix:.*)\n/)).join())
    const jwtFor = async (...all: string[]) =>
      String(fieldOf(await call('FetchJWTSVID', ...all.map((one) => [1, one] as const)), 1, 2))
    const jwt = await jwtFor('vault', 'billing', 'vault')
    expect(decodeJwt(jwt).aud).toEqual(['vault', 'billing'])
    expect(String(fieldOf(await validate('billing', jwt), 1))).toBe(SHOP)
    for (const all of [['vault', 'bank'], ['vault billing'], ['vault', '']])
      await expect(jwtFor(...all), all.join()).rejects.toMatchObject(DENIED)
    await manager.identities.grant({ ...grant, audiences: ['vault'] })
    await until('the refusal', async () => (await jwtFor('vault', 'billing').catch(() => '')) === '')
  })

  it('serves a task only the files of its own identity', async () => {
    const { root, manager, token } = await openRunCluster()
    await manager.identities.grant({ service: 'shop', zone: 'api', audiences: ['bank'] })
    const directories = new Map<string, string>()
    await using _node = await openNode({
      directory: join(root, 'worker'),
      managers: [manager.address],
      token,
      onEvent: (event) => {
        if (event.event === 'task-started') directories.set(event.taskId, event.deliveredTo)
      },
    })
    const start = async (script: string, more: object) => {
      const task = { service: 'shop', command: ['/bin/sh', '-c', script], ...more }
      const { id } = await manager.tasks.create(task, { readyWithinMs: 30_000 })
      return { id, directory: await until('the start', () => directories.get(id) ?? null) }
    }
    const identity = { jwt: { jwt: 'vault' } }
    const whole = await start('sleep 600', { identity: { ...identity, certificate: 'svid.pem' } })
    await checkSocketIn(whole.directory, manager)
    const { directory } = await start('sleep 600', { identity })
    await manager.tasks.remove(whole.id)
    await until('the wipe', () => !existsSync(whole.directory))
    await expect(connectWorkload(`unix://${directory}/..spiffe.sock`).call('FetchX509SVID')).rejects.toMatchObject(
      DENIED,
    )

    for (const [script, more] of [
      ['socket=$(echo "$SPIFFE_ENDPOINT_SOCKET" | cut -c 8-); test -S "$socket" -a -w "$socket"', { identity }],
      ['test "$SPIFFE_ENDPOINT_SOCKET" = own', { identity, env: { SPIFFE_ENDPOINT_SOCKET: 'own' } }],
      ['test -z "$SPIFFE_ENDPOINT_SOCKET" -a ! -e "$LEASTWISE_SECRETS_DIR/../..spiffe.sock"', {}],
    ] as const)
      expect(await manager.tasks.ended((await start(script, more)).id), script).toMatchObject({ exitCode: 0 })
  })
})

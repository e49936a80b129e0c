import { createPrivateKey } from 'node:crypto'
import { readFileSync } from 'node:fs'
import { join } from 'node:path'
import { createUnlockKey, openManager, openNode, restoreManager } from 'leastwise'
import { openManagerLink } from 'leastwise/swarm/node'
import { expect, it } from 'vitest'
import { tempDir } from '../../../../../test/support/temp-dir.ts'
import { until } from '../../../../../test/support/until.ts'
import { operate, withOptions } from '../../../cluster/support/operator-command.ts'

it('the CLI can request a JWT and a certificate for a task, and can rotate, export and restore the signing keys', async () => {
  const directory = tempDir()
  const [data, site] = [join(directory, 'manager'), join(directory, 'site')]
  const options = { listen: '127.0.0.1:0', trustDomain: 'prod.example', issuer: 'https://id.example' }
  const events: string[] = []
  await using manager = await openManager({ directory: data, ...options, onEvent: ({ event }) => events.push(event) })
  const run = async (line: string, ...more: readonly string[]) =>
    await operate(withOptions([...line.split(' '), ...more], '--data', data))
  const { token } = await manager.tokens.create({ role: 'worker' })
  await using node = await openNode({ directory: join(directory, 'node'), managers: [manager.address], token })
  await until('a ready node', () => manager.nodes.inspect(node.id).state === 'ready')

  const flags = '--service shop --jwt a.jwt=vault --jwt b.jwt=cloud --certificate svid.pem --identity-lifetime 2m'
  const script = 'cat "$JWT"; echo; cut -d. -f2 "$JWT"; head -n 1 "$LEASTWISE_SECRETS_DIR/svid.pem"'
  const { stdout } = await run(`task run --wait ${flags} --env JWT=/run/secrets/b.jwt -- sh -c`, script)
  const [whole, claims = '', firstLine] = stdout.split('\n')
  expect([whole, firstLine]).toEqual(['***', '-----BEGIN CERTIFICATE-----'])
  const { aud, sub, iat, exp, task } = JSON.parse(Buffer.from(claims, 'base64url').toString()) as Record<string, string>
  expect([aud, sub, Number(exp) - Number(iat)]).toEqual(['cloud', 'spiffe://prod.example/service/shop', 120])
  expect((await run(`task inspect ${task}`)).stdout).toContain('JWT for cloud as b.jwt, certificate as svid.pem')
  for (const wrong of ['--jwt vault', '--certificate a --certificate b', '--jwt a=b --jwt a=c', '--identity-uid root'])
    expect((await run(`task run --service shop ${wrong} -- true`)).code).toBe(2)

  await run(`service create --name web --replicas 0 ${flags.replace('--service shop ', '')} --identity-uid 9 -- true`)
  for (const change of ['--identity-lifetime 3m', '--jwt c.jwt=other'])
    expect((await run(`service update web ${change}`)).code).toBe(0)
  expect(JSON.parse((await run('service inspect web --json')).stdout)).toHaveProperty('identity', {
    jwt: { 'c.jwt': 'other' },
    certificate: 'svid.pem',
    lifetimeMs: 180_000,
    uid: 9,
  })

  // The certificate of a task gives no right of a node.
  let pem = ''
  node.run((own) => {
    pem = String(own.secret('svid.pem'))
  })
  const reading = { nodeId: node.id, service: 'shop', spec: {}, identity: { certificate: 'svid.pem' } }
  await manager.tasks.ended((await manager.tasks.create(reading)).id)
  const credentials = {
    nodeId: node.id,
    clusterId: manager.clusterId,
    role: 'worker',
    notBefore: 0,
    notAfter: Infinity,
    privateKey: createPrivateKey(pem).export({ format: 'der', type: 'pkcs8' }),
    certificateChain: pem.slice(0, pem.indexOf('-----BEGIN PRIVATE')),
    trustBundle: Buffer.from(manager.trustBundle),
  } as const
  using link = openManagerLink(manager.address, { kind: 'identity', credentials })
  await expect(link.dispatcher.heartbeat({ sessionId: 'any' })).rejects.toThrow()
  await until('the refusal', () => events.includes('connection-refused'))

  expect((await run('oidc rotate')).stderr).toContain('Before the next rotation')
  expect((await run('ca tasks')).stdout).toBe((await manager.ca.tasks()).pem)
  for (const _time of [1, 2]) expect((await run('oidc export', site)).code).toBe(0)
  const documents = manager.oidc.documents()
  for (const [path, text] of Object.entries(documents)) expect(readFileSync(join(site, path), 'utf8')).toBe(text)
  expect((await run('oidc export', join(site, '.well-known/jwks.json'))).stderr).toContain('cannot be written')

  const [file, unlockKey, restored] = [join(directory, 'backup'), createUnlockKey(), join(directory, 'restored')]
  await manager.autolock.on({ unlockKey })
  await manager.backup(file)
  await restoreManager({ file, unlockKey, directory: restored })
  await using second = await openManager({ directory: restored, listen: '127.0.0.1:0', unlockKey })
  expect(second.oidc.documents()).toEqual(documents)
})

import { execFileSync } from 'node:child_process'
import { generateKeyPairSync, randomUUID } from 'node:crypto'
import { existsSync, mkdirSync, readFileSync, writeFileSync } from 'node:fs'
import { createServer } from 'node:http'
import { request } from 'node:https'
import { join } from 'node:path'
import { json } from 'node:stream/consumers'
import { type ManagerEvent, openManager, openNode } from 'leastwise'
import Provider from 'oidc-provider'
import { expect, it, onTestFinished } from 'vitest'
import { freePort } from '../../../../test/peers/support/free-port.ts'
import { startServer } from '../../../../test/peers/support/image-servers.ts'
import { describePeer, needs, program } from '../../../../test/peers/support/needs.ts'
import { startPostgres } from '../../../../test/peers/support/postgres.ts'
import { until } from '../../../../test/peers/support/until.ts'
import { readPage } from '../../../../test/peers/support/user-project.ts'
import { createNginxCertificate } from '../../../../test/peers/support/web-proxies.ts'
import { listenForTest } from '../../../../test/support/forward-proxy.ts'
import { createJwtSigner, jobClaims, podClaims } from '../../../../test/support/jwt-issuer.ts'
import { tempDir } from '../../../../test/support/temp-dir.ts'
import { operate } from '../../cluster/support/operator-command.ts'
import { replicasOn } from '../support/replicas.ts'

const TEST_MS = 120_000
const createRsaKey = () => generateKeyPairSync('rsa', { modulusLength: 2048 }).privateKey

interface KubernetesObject {
  readonly status?: { readonly token?: string }
}

function stopAtEnd(server: AsyncDisposable): void {
  onTestFinished(async () => {
    await server[Symbol.asyncDispose]()
  })
}

/** Starts an API server without a kubelet, with the service accounts `jobs/runner` and `jobs/other`. */
async function startKubernetes(directory: string) {
  const [client, peer, port] = [await freePort(), await freePort(), await freePort()]
  const etcd = `http://127.0.0.1:${client}`
  const urls = [`--listen-client-urls=${etcd}`, `--advertise-client-urls=${etcd}`]
  stopAtEnd(
    await startServer(client, [program('etcd'), ...urls, `--listen-peer-urls=http://127.0.0.1:${peer}`], directory),
  )
  const caFile = await createNginxCertificate(directory)
  const admin = randomUUID()
  writeFileSync(join(directory, 'users.csv'), `${admin},admin,1,system:masters\n`)
  writeFileSync(join(directory, 'accounts.key'), createRsaKey().export({ type: 'pkcs8', format: 'pem' }))
  const issuer = `https://127.0.0.1:${port}`
  const flags = {
    'etcd-servers': etcd,
    'bind-address': '127.0.0.1',
    'advertise-address': '127.0.0.1',
    'endpoint-reconciler-type': 'none',
    'secure-port': port,
    'tls-cert-file': caFile,
    'tls-private-key-file': 'nginx.key',
    'service-account-issuer': issuer,
    'service-account-key-file': 'accounts.key',
    'service-account-signing-key-file': 'accounts.key',
    'authorization-mode': 'RBAC',
    'token-auth-file': 'users.csv',
  }
  const argv = Object.entries(flags).map(([name, value]) => `--${name}=${value}`)
  stopAtEnd(await startServer(port, [program('kube-apiserver'), ...argv], directory))
  const headers = { authorization: `Bearer ${admin}`, 'content-type': 'application/json' }
  const options = { ca: readFileSync(caFile), headers, agent: false }
  const post = async (path: string, body: object): Promise<KubernetesObject> =>
    await new Promise((resolve, reject) => {
      request(`${issuer}/api/v1/${path}`, { ...options, method: 'POST' }, (response) => {
        if (response.statusCode === 201) resolve(json(response) as Promise<KubernetesObject>)
        else reject(new Error(`${path}: ${response.resume().statusCode}`))
      })
        .on('error', reject)
        .end(JSON.stringify(body))
    })
  const isReady = async (): Promise<true | null> =>
    await new Promise((resolve) => {
      request(`${issuer}/readyz`, options, (response) => {
        resolve(response.resume().statusCode === 200 ? true : null)
      })
        .on('error', () => {
          resolve(null)
        })
        .end()
    })
  await until('the API server is ready', 90_000, isReady)
  await post('namespaces', { metadata: { name: 'jobs' } })
  for (const name of ['runner', 'other']) {
    await post('namespaces/jobs/serviceaccounts', { metadata: { name } })
    const spec = { serviceAccountName: name, containers: [{ name: 'main', image: 'none' }] }
    await post('namespaces/jobs/pods', { metadata: { name }, spec })
  }
  const tokenOf = async (account: string, spec: object): Promise<string> =>
    (await post(`namespaces/jobs/serviceaccounts/${account}/token`, { spec })).status?.token ?? ''
  const kubectl = (words: readonly string[]): Buffer =>
    execFileSync(program('kubectl'), [...words, '-s', issuer, '--token', admin, '--certificate-authority', caFile], {
      env: { HOME: directory },
    })
  return { issuer, caFile, tokenOf, kubectl }
}

describePeer('a join rule for Kubernetes', needs('kube-apiserver', 'kubectl', 'etcd', 'openssl', 'setpriv'), () => {
  it(
    'admits a pod of its service account once, and renews its certificate',
    async () => {
      const directory = tempDir()
      const { issuer, caFile, tokenOf, kubectl } = await startKubernetes(directory)
      const refusals: string[] = []
      const onEvent = (event: ManagerEvent): void => {
        if (event.event === 'join-refused') refusals.push(`${event.reason}: ${event.message}`)
      }
      await using manager = await openManager({ directory: join(directory, 'm'), listen: '127.0.0.1:0', onEvent })
      const rule = { name: 'pods', issuer, kubernetes: 'jobs/runner', zone: 'ci', caFile }
      const { cluster, audience } = await manager.joinRules.create(rule)
      mkdirSync(join(directory, 'join'))
      const jwtFile = join(directory, 'join/token')
      const open = async (name: string, account: string, more: object = {}, ruleName = 'pods') => {
        const boundObjectRef = { apiVersion: 'v1', kind: 'Pod', name: account }
        writeFileSync(jwtFile, await tokenOf(account, { audiences: [audience], boundObjectRef, ...more }))
        const byRule = { cluster, rule: ruleName, jwtFile }
        return await openNode({ directory: join(directory, name), managers: [manager.address], join: byRule })
      }
      const refusalOf = async (account: string, more: object = {}): Promise<string | undefined> => {
        await expect(open('refused', account, more)).rejects.toThrowCode('JOIN_JWT_REJECTED')
        return refusals.pop()
      }

      expect(await refusalOf('runner')).toMatch(/^keys-unavailable: .* 403$/)
      const [printed] = /(?<=`kubectl )get [^`]+/.exec(readPage('../manager/docs/guides/joining.md'))!
      const keys = join(directory, 'keys.json')
      writeFileSync(keys, kubectl(printed.split(' ')))
      const flags = ['--issuer', issuer, '--kubernetes', 'jobs/other', '--keys', keys, '--data', join(directory, 'm')]
      expect(await operate(['join-rule', 'create', 'offline', ...flags])).toMatchObject({ code: 0 })
      await (await open('offline', 'other', {}, 'offline')).close()

      const tokenFile = join(directory, 'manager.token')
      writeFileSync(tokenFile, await tokenOf('other', {}), { mode: 0o600 })
      await manager.joinRules.create({ ...rule, tokenFile })
      expect(await refusalOf('other')).toMatch(/^claims/)
      expect(await refusalOf('runner', { boundObjectRef: null })).toMatch(/^instance-missing/)
      expect(await refusalOf('runner', { expirationSeconds: 31_536_000 })).toMatch(/^lifetime/)

      await using node = await open('pod', 'runner')
      const { serial, ...joined } = manager.nodes.inspect(node.id)
      expect(joined).toMatchObject({ zone: 'ci', joinRule: { subject: 'system:serviceaccount:jobs:runner' } })
      expect(await refusalOf('runner')).toMatch(/^instance-has-node/)
      await manager.nodes.renew(node.id)
      const isRenewed = ({ certificate, serial: next } = manager.nodes.inspect(node.id)): true | null =>
        certificate === 'issued' && next !== serial ? true : null
      await until('the node has renewed', 30_000, () => isRenewed())
      await manager.nodes.evict(node.id)
      expect([await node.closed, await refusalOf('runner')]).toEqual(['evicted', expect.stringMatching(/^banned/)])
    },
    TEST_MS,
  )
})

it('a job joins over the one port with a token of oidc-provider, and a job of another project is refused', async () => {
  const directory = tempDir()
  const site = createServer()
  const issuer = `http://${await listenForTest(site)}`
  const client = { client_secret: 'test', grant_types: ['client_credentials'], redirect_uris: [], response_types: [] }
  const provider = new Provider(issuer, {
    jwks: { keys: [createRsaKey().export({ format: 'jwk' })] },
    clients: ['88', '99'].map((id) => ({ ...client, client_id: id })),
    ttl: { ClientCredentials: 600 },
    features: {
      devInteractions: { enabled: false },
      clientCredentials: { enabled: true },
      resourceIndicators: {
        enabled: true,
        getResourceServerInfo: (_context: unknown, audience: string) => ({
          audience,
          scope: '',
          accessTokenFormat: 'jwt',
        }),
      },
    },
    extraTokenClaims: (_context: unknown, { clientId }: { readonly clientId: string }) => ({
      project_id: clientId,
      ref: 'main',
    }),
  })
  const answer = provider.callback()
  site.on('request', (...given) => void answer(...given))
  const tokenOf = async (project: string, resource: string): Promise<string> => {
    const headers = { authorization: `Basic ${btoa(`${project}:test`)}` }
    const body = new URLSearchParams({ grant_type: 'client_credentials', resource })
    const response = await fetch(`${issuer}/token`, { method: 'POST', headers, body })
    return ((await response.json()) as { readonly access_token: string }).access_token
  }

  const app = createServer()
  const url = `http://${await listenForTest(app)}/leastwise`
  await using manager = await openManager({ directory: join(directory, 'm'), url })
  manager.http.attach(app)
  const rule = { name: 'builds', issuer, gitlabProjectId: '88', claims: { ref: 'main' }, zone: 'ci' }
  const { cluster } = await manager.joinRules.create(rule)
  const open = async (name: string, jwt: (audience: string) => Promise<string> | string) =>
    await openNode({ directory: join(directory, name), managers: [url], join: { cluster, rule: 'builds', jwt } })

  await expect(open('a', async (audience) => await tokenOf('99', audience))).rejects.toThrowCode('JOIN_JWT_REJECTED')
  let used = ''
  await using node = await open('a', async (audience) => (used = await tokenOf('88', audience)))
  node.run(() => ({ message: 'built' }))
  const { id } = await manager.tasks.create({ nodeId: node.id, spec: {} })
  expect(await manager.tasks.ended(id)).toMatchObject({ message: 'built' })
  await node.close()
  expect([manager.nodes.list({ role: 'worker' }), existsSync(join(directory, 'a/node.key'))]).toEqual([[], false])
  // The last character of an RSA signature has bits that decoders ignore.
  const respelled = used.slice(0, -1) + String.fromCodePoint((used.codePointAt(used.length - 1) ?? 0) + 1)
  for (const jwt of [used, respelled]) await expect(open('a', () => jwt)).rejects.toThrowCode('JOIN_JWT_REJECTED')
})

describePeer('a join rule on replicas', needs('initdb', 'pgbouncer'), () => {
  it(
    'gives a pod one node when it joins at two replicas at once',
    async () => {
      const postgres = await startPostgres()
      onTestFinished(postgres.close)
      const { open, directory } = await replicasOn(postgres)
      const [first, second] = [await open(), await open()]
      const signer = createJwtSigner()
      const rule = { name: 'pods', issuer: 'https://127.0.0.1:1', kubernetes: 'jobs/runner', keys: signer.keys }
      const { cluster, audience } = await first.joinRules.create(rule)
      const jwt = (): string => signer.sign({ ...jobClaims(rule.issuer, audience, Date.now()), ...podClaims('p1') })
      const joins = [first, second, first, second].map(
        async ({ address }, at) =>
          await openNode({
            directory: join(directory, `w${at}`),
            managers: [address],
            join: { cluster, rule: 'pods', jwt },
          }),
      )
      const results = await Promise.allSettled(joins)
      const nodes = results.flatMap((one) => (one.status === 'fulfilled' ? [one.value] : []))
      await second.joinRules.remove('pods')
      expect(await Promise.all(nodes.map(async ({ closed }) => await closed))).toEqual(['evicted'])
      const refused = results.filter(({ status }) => status === 'rejected')
      expect(refused).toMatchObject([0, 1, 2].map(() => ({ reason: { code: 'JOIN_JWT_REJECTED' } })))
    },
    TEST_MS,
  )
})

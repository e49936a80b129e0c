import { chmodSync, existsSync, mkdirSync, readFileSync, symlinkSync, writeFileSync } from 'node:fs'
import { createServer } from 'node:https'
import { dirname, join } from 'node:path'
import { openNode } from 'leastwise'
import type { IsolationLevel } from 'leastwise/secrets/node/parts'
import { expect, it } from 'vitest'
import { NO_ISOLATION_CAPABILITIES } from '../../../../../blocks/worker/src/isolation/isolation-capabilities.ts'
import { type ServerIdentity, serverIdentity } from '../../../../../test/blocks/mtls/support/server-identity.ts'
import { listenForTest } from '../../../../../test/support/forward-proxy.ts'
import { createJwtSigner, jobClaims, podClaims } from '../../../../../test/support/jwt-issuer.ts'
import { tempDir } from '../../../../../test/support/temp-dir.ts'
import { until } from '../../../../../test/support/until.ts'
import { checkJwtFileIsPrivate, listJwtDirectoriesToHide } from '../../../../packages/agent/src/settings/jwt-file.ts'
import type { JoinRuleAnswer } from '../../../../packages/contract/src/answers/join-rules.ts'
import type { NodeAnswer } from '../../../../packages/contract/src/answers/nodes.ts'
import type { TaskAnswer } from '../../../../packages/contract/src/answers/tasks.ts'
import { findProgramObstacle } from '../../../../packages/runner/src/programs/program-obstacle.ts'
import { Sandbox } from '../../../cluster/support/cluster-processes.ts'

/** The rule has keys, so nothing is fetched from here. */
const ISSUER = 'https://127.0.0.1:1'

/** Makes a directory that every user can read, with a link to the file as in a volume of Kubernetes. */
function projectJwt(jwt: string): string {
  const directory = tempDir()
  chmodSync(directory, 0o755)
  mkdirSync(join(directory, '..data'), { mode: 0o755 })
  writeFileSync(join(directory, '..data/token'), jwt, { mode: 0o644 })
  symlinkSync('..data/token', join(directory, 'token'))
  return join(directory, 'token')
}

it('a worker joins with a JWT file that its tasks cannot read, and keeps its node id after SIGKILL or SIGTERM and a restart', async () => {
  await using sandbox = new Sandbox()
  const manager = await sandbox.manager()
  const signer = createJwtSigner()
  writeFileSync(sandbox.path('keys.json'), signer.keys)
  const flags = ['--issuer', ISSUER, '--kubernetes', 'jobs/runner', '--keys', sandbox.path('keys.json')]
  const made = await manager.operate(['join-rule', 'create', 'pods', ...flags])
  const { cluster, audience } = JSON.parse(made.stdout) as JoinRuleAnswer
  const sign = (size: number): string =>
    signer.sign({ ...jobClaims(ISSUER, audience, Date.now()), ...podClaims('p1'), more: 'x'.repeat(size) })
  const file = projectJwt(sign(Math.floor(((16_384 - sign(0).length) * 3) / 4) - 1))
  expect(readFileSync(file).length).toBeGreaterThan(16_380)
  const byRule = ['--join', manager.address, '--cluster', cluster, '--rule', 'pods', '--jwt-file', file]
  const start = (name: string, ...more: string[]) =>
    sandbox.start(['worker', '--data', sandbox.path(name), ...byRule, ...more])
  const workers = async () => await manager.call<readonly NodeAnswer[]>('node/ls', { filters: ['role=worker'] })

  const first = start('pod')
  const { nodeId } = await first.wait('joined')
  await first.kill('SIGKILL')
  expect((await start('second').ended).stderr).toContain('JOIN_JWT_REJECTED')
  expect(await manager.process.wait('join-refused')).toMatchObject({ rule: 'pods', reason: 'instance-has-node' })

  const worker = start('pod')
  await worker.wait('session')
  const delivery = await worker.wait('delivery')
  expect(await workers()).toMatchObject([{ id: nodeId, joinRule: { name: 'pods' } }])
  const read = ['sh', '-c', `if cat ${file} || cat ${dirname(file)}/..data/token; then exit 9; else exit 7; fi`]
  await manager.operate(['task', 'run', '--node', String(nodeId), '--', ...read])
  const hasFailed = async () =>
    (await manager.call<readonly TaskAnswer[]>('task/ls')).find(({ state }) =>
      ['failed', 'rejected'].includes(state),
    ) ?? null
  const { exitCode } = await until('the task has ended', hasFailed)
  const levels: Readonly<Record<string, number | null>> = { namespace: 7, uid: null, directory: 9 }
  expect(exitCode).toBe(levels[String(delivery['isolation'])])
  expect(await worker.kill('SIGTERM')).toMatchObject({ code: 0 })

  const restarted = start('pod', '--leave-on-stop')
  await restarted.wait('session')
  expect(await workers()).toMatchObject([{ id: nodeId }])
  expect(await restarted.kill('SIGTERM')).toMatchObject({ code: 0 })
  expect([await workers(), existsSync(sandbox.path('pod/node.key'))]).toEqual([[], false])

  writeFileSync(file, signer.sign({ ...jobClaims(ISSUER, audience, Date.now()), ...podClaims('p2') }))
  const last = start('pod')
  await last.wait('session')
  expect((await manager.operate(['join-rule', 'rm', 'pods'])).code).toBe(0)
  expect((await last.ended).stderr).toMatch(/NODE_EVICTED: .* its join rule and a newer JWT/)
  const twice = await manager.operate(['join-rule', 'create', 'a', ...flags, '--claim', 'a=1', '--claim', 'a=2'])
  expect(twice.stderr).toContain('--claim has the same name twice')
})

it('a worker that cannot keep its JWT file or its user from programs knows that at its start', () => {
  const file = projectJwt('a.b.c')
  const codeAt = (...levels: IsolationLevel[]) =>
    findProgramObstacle({ capabilities: { ...NO_ISOLATION_CAPABILITIES, root: true, levels }, jwtFile: file })?.code
  expect([codeAt('namespace', 'uid'), codeAt('uid'), codeAt('directory')]).toEqual([
    undefined,
    'JOIN_JWT_UNUSABLE',
    'ISOLATION_UNAVAILABLE',
  ])
  chmodSync(file, 0o600)
  expect(codeAt('uid')).toBeUndefined()
})

it("a manager trusts the roots of Node in addition to a rule's CA file, and sends the bearer token only to the issuer", async () => {
  const [ofIssuer, ofKeys, signer] = [await serverIdentity(), await serverIdentity(), createJwtSigner()]
  const hasBearer: boolean[] = []
  const serve = async (identity: ServerIdentity, answer: () => string): Promise<string> => {
    const server = createServer(identity, ({ headers }, response) => {
      hasBearer.push(headers.authorization !== undefined)
      response.end(answer())
    })
    return `https://${await listenForTest(server)}`
  }
  const keys = await serve(ofKeys, () => signer.keys)
  const issuer: string = await serve(ofIssuer, () => JSON.stringify({ issuer, jwks_uri: keys }))
  const directory = tempDir()
  const write = (name: string, text: string): string => {
    writeFileSync(join(directory, name), text, { mode: 0o600 })
    return join(directory, name)
  }
  await using sandbox = new Sandbox()
  const env = { NODE_EXTRA_CA_CERTS: write('public.pem', ofKeys.root.pem) }
  const manager = await sandbox.manager('manager', '127.0.0.1:0', { env })
  const files = [
    '--issuer-ca-file',
    write('ca.pem', ofIssuer.root.pem),
    '--issuer-token-file',
    write('token', signer.sign({ iss: issuer })),
  ]
  const made = await manager.operate([
    'join-rule',
    'create',
    'a',
    '--issuer',
    issuer,
    '--claim',
    'sub=repo:ada/shop',
    ...files,
  ])
  const { cluster, warnings } = JSON.parse(made.stdout) as JoinRuleAnswer
  const jwt = (audience: string): string => signer.sign(jobClaims(issuer, audience, Date.now()))
  await using _node = await openNode({
    directory: tempDir(),
    managers: [manager.address],
    join: { cluster, rule: 'a', jwt },
  })
  expect([warnings, hasBearer]).toEqual([undefined, [true, false]])
})

it('a JWT file is refused if the file cannot be hidden from tasks, either by hiding its directory or by its file mode', () => {
  const file = projectJwt('a.b.c')
  expect(listJwtDirectoriesToHide(file, [])).toEqual([dirname(file)])
  expect(listJwtDirectoriesToHide(file, [], dirname(file))).toEqual([])
  expect(() => listJwtDirectoriesToHide('/etc/token', [])).toThrowCode('JOIN_JWT_UNUSABLE')
  expect(() => listJwtDirectoriesToHide(file, [join(dirname(file), 'work')])).toThrowCode('JOIN_JWT_UNUSABLE')
  const check = (): void => {
    checkJwtFileIsPrivate(file)
  }
  expect(check).toThrowCode('JOIN_JWT_UNUSABLE')
  chmodSync(file, 0o600)
  expect(check).not.toThrow()
})

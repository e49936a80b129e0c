import { execFile, execSync, spawn } from 'node:child_process'
import { once } from 'node:events'
import { mkdirSync, readFileSync, rmSync, writeFileSync } from 'node:fs'
import { join, resolve } from 'node:path'
import { connectManager } from 'leastwise/operator'
import { expect, it, onTestFinished } from 'vitest'
import { freePort } from '../../../../test/peers/support/free-port.ts'
import { describePeer, needs, program } from '../../../../test/peers/support/needs.ts'
import { readPage } from '../../../../test/peers/support/user-project.ts'
import { tempDir } from '../../../../test/support/temp-dir.ts'
import { until } from '../../../../test/support/until.ts'

const ROOT = resolve(import.meta.dirname, '../../../..')
// Inside the repository, so that the imports resolve.
const PROGRAMS = join(ROOT, `test/dist/shared-token-${process.pid}`)
const SHARED_TOKEN = 'shared'

/** Copies the programs of the example, with imports from this repository. */
function writePrograms(): void {
  mkdirSync(PROGRAMS, { recursive: true })
  onTestFinished(() => {
    rmSync(PROGRAMS, { recursive: true, force: true })
  })
  for (const file of ['machines.mjs', 'server.mjs', 'agent.mjs']) {
    const text = readFileSync(join(ROOT, 'manager/examples/shared-token', file), 'utf8')
    writeFileSync(join(PROGRAMS, file), text)
  }
}

describePeer('the example that replaces a shared token', needs('setpriv', 'curl'), () => {
  it('moves a fleet, lets each machine enrol only once, and ends without the shared token', async () => {
    writePrograms()
    const cwd = tempDir()
    writeFileSync(join(cwd, 'machines.json'), '{ "s42": {}, "s43": {}, "s44": {} }')
    const PORT = String(await freePort())
    const ORIGIN = `http://127.0.0.1:${PORT}`
    const asOldAgent = async (machine: string, token = SHARED_TOKEN): Promise<number> =>
      (await fetch(`${ORIGIN}/api/jobs`, { headers: { authorization: `Bearer ${token}`, 'x-machine': machine } }))
        .status
    const startServer = async (more: Readonly<Record<string, string>>): Promise<() => Promise<void>> => {
      const words = ['--pdeathsig=KILL', process.execPath, join(PROGRAMS, 'server.mjs')]
      const child = spawn(program('setpriv'), words, { cwd, env: { ORIGIN, PORT, ...more }, stdio: 'inherit' })
      const exited = once(child, 'close')
      const stop = async (): Promise<void> => {
        child.kill('SIGTERM')
        await exited
      }
      onTestFinished(stop)
      await until('the server', async () => await asOldAgent('nobody').catch(() => null))
      return stop
    }
    const runAgent = async (home: string, more: Readonly<Record<string, string>>): Promise<string> =>
      await new Promise((done) => {
        const options = { cwd: home, env: { ORIGIN, ...more } }
        execFile(process.execPath, [join(PROGRAMS, 'agent.mjs')], options, (_error, stdout, stderr) => {
          done(stdout + stderr)
        })
      })

    const stop = await startServer({ SHARED_TOKEN })
    const [s42, old] = [tempDir(), { MACHINE: 's42', SHARED_TOKEN }]
    expect([await asOldAgent('s42'), await asOldAgent('s42', 'wrong')]).toEqual([200, 401])
    const [curl] = /(?<=`)curl [^`]+/.exec(readPage('../manager/examples/shared-token/README.md'))!
    const command = curl.replace('http://127.0.0.1:3000', ORIGIN).replace('old-secret', SHARED_TOKEN)
    expect(execSync(command, { env: {}, encoding: 'utf8', stdio: 'pipe' })).toBe('no jobs for s42')
    expect(await runAgent(s42, old)).toBe('200 no jobs for s42\n')
    expect([await asOldAgent('s42'), await asOldAgent('s43')]).toEqual([401, 200])
    expect(await runAgent(tempDir(), old)).toMatch(/TOKEN_NEEDED[\s\S]*refused the enrolment with 401/)
    await stop()

    await startServer({})
    expect(await asOldAgent('s43', 'undefined')).toBe(401)
    expect(await runAgent(s42, {})).toBe('200 no jobs for s42\n')
    const operator = await connectManager({ directory: join(cwd, 'manager') })
    const { token } = await operator.tokens.create({ role: 'worker', zone: 'agents', labels: { machine: 's44' } })
    expect(await runAgent(tempDir(), { JOIN_TOKEN: token })).toBe('200 no jobs for s44\n')
    const [node] = await operator.nodes.list({ zone: 'agents', label: 'machine=s42' })
    await operator.nodes.evict(node!.id)
    expect(await runAgent(s42, old)).toMatch(/^401 |NODE_EVICTED/)
  })
})

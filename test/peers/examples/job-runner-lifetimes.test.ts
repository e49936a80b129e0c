// The administrator of the job runner, with other certificates than those of 90 days.
import { existsSync, mkdtempSync, readFileSync, rmSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { afterAll, beforeAll, expect, it } from 'vitest'
import { describePeer, needs } from '../support/needs.ts'
import { installJobRunners, startRunner } from '../support/quarter/job-runner.ts'
import { DAY_MS, HOUR_MS } from '../support/quarter/schedule.ts'
import { openSite } from '../support/quarter/site.ts'
import { BUILD_LIMIT_MS, installProject, lacksPackage } from '../support/user-project.ts'

/** A preloaded module with which each write of the identity fails, as on a full disk. */
const FULL_DISK = `import fs from 'node:fs'
import { syncBuiltinESMExports } from 'node:module'
const { open } = fs.promises
fs.promises.open = async (path, flags, mode) => {
  if (/identity\\.key./.test(path)) throw Object.assign(new Error('no space left'), { code: 'ENOSPC' })
  return await open(path, flags, mode)
}
syncBuiltinESMExports()`

describePeer("the job runner's administrator", needs('faketime') ?? lacksPackage(), () => {
  let project = ''

  beforeAll(async () => {
    project = mkdtempSync(join(tmpdir(), 'lw-'))
    await installProject(project, [])
    installJobRunners(project)
  }, BUILD_LIMIT_MS)

  afterAll(() => rmSync(project, { recursive: true, force: true }))

  async function startWith(lifetimeMs: number) {
    const site = openSite()
    site.env['LIFETIME_MS'] = String(lifetimeMs)
    const runner = await startRunner(site, project, 'job-runner')
    const script = (name: string): string => join(project, 'job-runner', `${name}.js`)
    const admin = async (machine: string, line: string, env?: NodeJS.ProcessEnv): Promise<string> =>
      await site.run(machine, [script('admin'), ...line.split(' ')], env)
    const countRenewals = (): number => runner.auditLog().match(/"certificate-issued".*"zone":"admin"/g)!.length - 1
    return { site, runner, script, admin, countRenewals }
  }

  it.each([HOUR_MS, 365 * DAY_MS])('renews once after a third of %i ms, however often it calls', async (lifetimeMs) => {
    const { site, runner, countRenewals } = await startWith(lifetimeMs)
    for (let calls = 0; calls < 20; calls += 1) await runner.asAdmin('call', '/jobs')
    expect(countRenewals()).toBe(0)
    site.advance(0.34 * lifetimeMs)
    for (let calls = 0; calls < 3; calls += 1) await runner.asAdmin('call', '/jobs')
    expect(countRenewals()).toBe(1)
  })

  it('goes on with its certificate if the renewal fails', async () => {
    const { site, admin, countRenewals } = await startWith(DAY_MS)
    site.advance(9 * HOUR_MS)
    const preload = site.pathOf('admin', 'full-disk.mjs')
    writeFileSync(preload, FULL_DISK)
    expect(await admin('admin', 'token pay', { NODE_OPTIONS: `--import=${preload}` })).toMatch(/^SWMTKN-/)
    expect(countRenewals()).toBe(0)
  })

  it('gets a token from the start of the server only when it has expired', async () => {
    const { site, runner, admin } = await startWith(DAY_MS)
    const tokenFile = site.pathOf('server', 'data/admin.token')
    async function restartAfter(ms: number): Promise<void> {
      await runner.stopServer()
      site.advance(ms)
      await runner.startServer()
    }
    rmSync(tokenFile)
    await restartAfter(HOUR_MS)
    expect(existsSync(tokenFile)).toBe(false)

    await restartAfter(14 * DAY_MS)
    await expect(admin('admin', 'jobs')).rejects.toThrow(/IDENTITY_EXPIRED.*restart the server/)
    await admin('admin', 'jobs', { JOIN_TOKEN: readFileSync(tokenFile, 'utf8') })
  })

  it('stays removed for its whole year after a repair, although the backup lacks it', async () => {
    const { site, runner, script, admin } = await startWith(365 * DAY_MS)
    await runner.backUp()
    await admin('laptop', 'jobs', { JOIN_TOKEN: await admin('admin', 'token admin') })
    const [nodeId] = /(?<="node-joined","nodeId":")\w+/.exec(runner.auditLog())!
    await runner.stopServer()
    runner.copyBackup()
    await site.run('server', [script('repair'), nodeId])
    // An eviction ends by the time in which the CA has run, so the clock must move while the server runs.
    await runner.startServer()
    site.advance(360 * DAY_MS)
    await runner.asAdmin('call', '/jobs')
    await expect(admin('laptop', 'token admin')).rejects.toThrow('PEER_EVICTED')
  })

  it('delays a rotation until its next command', async () => {
    const { admin } = await startWith(90 * DAY_MS)
    await admin('laptop', 'jobs', { JOIN_TOKEN: await admin('admin', 'token admin') })
    await admin('admin', 'rotate-root')
    await expect.poll(async () => await admin('admin', 'rotation'), { timeout: 90_000 }).toMatch(/^\w{25}$/)
    expect(await admin('laptop', 'rotation')).toBe('')
    expect(await admin('admin', 'rotation')).toBe('')
  })

  it('begins no rotation with an argument', async () => {
    const { admin, countRenewals } = await startWith(90 * DAY_MS)
    await expect(admin('admin', 'rotate-root --exposed')).rejects.toThrow('takes no arguments')
    await admin('admin', 'jobs')
    expect(countRenewals()).toBe(0)
  })
})

// A team copies an example, and chooses another lifetime for its certificates. `support/quarter/schedule.ts` has its quarter.
import { mkdtempSync, rmSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { afterAll, beforeAll, expect, it, onTestFinished } from 'vitest'
import { installFleet } from '../support/fleet-example.ts'
import { describePeer, needs } from '../support/needs.ts'
import { startPostgres } from '../support/postgres.ts'
import { takeLifetimeFromVariable } from '../support/quarter/copy-example.ts'
import { deployFleet } from '../support/quarter/fleet.ts'
import { deployJobRunner, installJobRunners } from '../support/quarter/job-runner.ts'
import { deployProduction, installProduction } from '../support/quarter/production.ts'
import { DAY_MS, type Deployment, HOUR_MS, simulateQuarter } from '../support/quarter/schedule.ts'
import { deploySignedJobs } from '../support/quarter/signed-jobs.ts'
import { openSite, type Site } from '../support/quarter/site.ts'
import { BUILD_LIMIT_MS, lacksPackage } from '../support/user-project.ts'

const LIMIT = { timeout: 3 * BUILD_LIMIT_MS }
const LIFETIMES = { 'an hour': HOUR_MS, 'a day': DAY_MS, '90 days': 90 * DAY_MS, 'a year': 365 * DAY_MS }

/** The quarters run at the same time, because each of them mostly waits. */
async function simulateEachLifetime(deploy: (site: Site) => Promise<Deployment>): Promise<void> {
  const quarters = Object.entries(LIFETIMES).map(async ([name, lifetimeMs]) => {
    const site = openSite()
    site.env['LIFETIME_MS'] = String(lifetimeMs)
    try {
      await simulateQuarter(site, await deploy(site), lifetimeMs)
    } catch (error) {
      const day = (site.elapsedMs() / DAY_MS).toFixed(1)
      expect.soft(String(error), `certificates of ${name}, day ${day}\n${site.describe()}`).toBe('')
    }
  })
  await Promise.all(quarters)
}

const lacks = needs('root', 'unshare', 'faketime', 'initdb', 'pgbouncer') ?? lacksPackage()

describePeer('a quarter with certificates of an hour, a day, 90 days and a year', lacks, () => {
  let project = ''

  beforeAll(async () => {
    project = mkdtempSync(join(tmpdir(), 'lw-'))
    takeLifetimeFromVariable(join(await installFleet(project), 'dist/server.mjs'))
    installJobRunners(project)
    installProduction(project)
  }, LIMIT.timeout)

  afterAll(() => rmSync(project, { recursive: true, force: true }))

  it('passes in the job runner', LIMIT, async () => {
    await simulateEachLifetime(async (site) => await deployJobRunner(site, project))
  })

  it('passes in signed jobs', LIMIT, async () => {
    await simulateEachLifetime(async (site) => await deploySignedJobs(site, project))
  })

  it('passes in the fleet', LIMIT, async () => {
    const postgres = await startPostgres()
    onTestFinished(postgres.close)
    await simulateEachLifetime(async (site) => await deployFleet(site, project, await postgres.createDatabase()))
  })

  it('passes in the production example', LIMIT, async () => {
    await simulateEachLifetime(async (site) => await deployProduction(site, project))
  })
})

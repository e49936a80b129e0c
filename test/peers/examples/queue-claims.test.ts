// The files claim-*.mjs of examples/queue with the real BullMQ and Redis, and the program of examples/queue/claims.md.
import { execFile } from 'node:child_process'
import { mkdtempSync, rmSync, symlinkSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { promisify } from 'node:util'
import { afterAll, beforeAll, expect, it } from 'vitest'
import { ROOT } from '../../architecture/repository.ts'
import { blocks } from '../../docs/blocks.ts'
import { filesOf } from '../../support/build-program.ts'
import { freePort } from '../support/free-port.ts'
import { startServer } from '../support/image-servers.ts'
import { describePeer, needs, program } from '../support/needs.ts'
import { BUILD_LIMIT_MS, installPackages, readPage } from '../support/user-project.ts'

const PAGE = blocks(readPage('../examples/queue/claims.md'))
const CLUSTER = blocks(readPage('tutorial.md')).filter(({ flags }) => flags[0] === 'cluster.mjs')
const FILES_OF_PAGE = [...CLUSTER, ...PAGE].flatMap(({ text }) => {
  const name = /^\/\/ (\S+\.mjs)\n/.exec(text)?.[1]
  return name === undefined ? [] : [[name, text] as const]
})
const SCENARIOS = filesOf('test/peers/support/queue-claims')

describePeer('workers of BullMQ that claim their tasks', needs('redis-server', 'setpriv'), () => {
  let project: string
  beforeAll(async () => {
    project = mkdtempSync(join(tmpdir(), 'leastwise-claims-'))
    await installPackages(project, ['bullmq@6.9.14', 'ioredis@6.2.0'])
    symlinkSync(join(ROOT, 'node_modules/leastwise'), join(project, 'node_modules/leastwise'))
  }, BUILD_LIMIT_MS)
  afterAll(() => rmSync(project, { recursive: true, force: true }))

  /** Runs a program with an empty Redis, and returns its output. */
  async function run(...args: readonly string[]): Promise<string> {
    const [redisPort, claimPort] = [await freePort(), await freePort()]
    for (const [name, text] of [...filesOf('examples/queue'), ...FILES_OF_PAGE, ...SCENARIOS]) {
      const here = text.replaceAll('6379', `${redisPort}`).replaceAll('8444', `${claimPort}`)
      writeFileSync(join(project, name), here)
    }
    const redis = [program('redis-server'), '--bind', '127.0.0.1', '--port', `${redisPort}`, '--save', '']
    await using _redis = await startServer(redisPort, redis, project)
    const { stdout } = await promisify(execFile)(process.execPath, args, { cwd: project, timeout: 100_000 })
    return stdout.trim()
  }
  const outcomeOf = async (scenario: string): Promise<unknown> => JSON.parse(await run('scenarios.mjs', scenario))

  it('print what the page shows', async () => {
    expect(await run('charge.mjs')).toBe(PAGE.findLast(({ language }) => language === 'text')!.text)
  })

  it('get the current value at each attempt, and keep no grant', async () => {
    expect(await outcomeOf('retry')).toEqual({ cards: ['4242', '5555'], grants: [], filesLeft: [] })
  })

  it('get nothing in another zone, without a zone, with a forged job, or for the job of another worker', async () => {
    expect(await outcomeOf('refusals')).toEqual({
      otherZone: 'the claim was refused: SECRET_WRONG_ZONE',
      noZone: 'the claim was refused: SECRET_WRONG_ZONE',
      secretWithoutZones: 'the claim was refused: SECRET_WRONG_ZONE',
      forgedJob: 'the claim was refused: JOB_UNKNOWN',
      otherWorker: 'the claim was refused: JOB_NOT_RUNNING_HERE',
      endedAttempt: 'the claim was refused: JOB_NOT_RUNNING_HERE',
      grants: [],
    })
  })

  it('lose the task of an ended attempt, at its retry or without one', async () => {
    const secondAttempt = expect.stringMatching(/^queue\.bull_58_pay\.\w+\.1\.\w+\.2$/) as string
    expect(await outcomeOf('endedAttempts')).toEqual({
      afterRetry: ['other-task', secondAttempt],
      whileRunning: ['other-task', secondAttempt],
      afterEnd: ['other-task'],
    })
  })

  it('keep their tasks beside a queue with the same name and another prefix', async () => {
    expect(await outcomeOf('namesake')).toBe(true)
  })

  it('get a task for a job with a long id, and for one with the id of an earlier job', async () => {
    expect(await outcomeOf('jobIds')).toEqual({ longId: '4242', reusedId: '4242' })
  })

  it('fail an attempt whose task does not arrive', async () => {
    expect(await outcomeOf('lateTask')).toBe('the task has not arrived in time')
  })

  it('lose no attempt in a short outage of the server, and name the cause after a long one', async () => {
    expect(await outcomeOf('outage')).toEqual({
      shortOutage: '4242',
      longOutage: 'the task has not arrived in time: the claim has failed: 503 STORE_FAILED',
    })
  })

  it("stop the job at an eviction, and close the page's worker", async () => {
    expect(await outcomeOf('eviction')).toEqual({ ended: 'evicted', isFileLeft: false })
  })
})

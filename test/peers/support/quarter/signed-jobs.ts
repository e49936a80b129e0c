// Signed jobs. The operator works on the administrator's machine, where a timer's key renews the signatures.
import { cpSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { expect } from 'vitest'
import { commandOf, startRunner } from './job-runner.ts'
import type { Deployment, Machine } from './schedule.ts'
import type { Site } from './site.ts'

const WORKING_MACHINES = ['steady', 'resting'] as const

export async function deploySignedJobs(site: Site, project: string): Promise<Deployment> {
  const runner = await startRunner(site, project, 'signed-jobs')
  const values = new Map<Machine, string>()

  async function operate(line: string, input?: string): Promise<void> {
    const args = [join(project, 'signed-jobs/operator.js'), ...line.split(' ')]
    await site.run('admin', args, { TRUST_PASSPHRASE: 'six words that a machine chose' }, input)
  }

  async function seal(machine: Machine, value: string): Promise<void> {
    values.set(machine, value)
    await operate(`seal ${machine} ${machine}`, value)
  }

  const giveReader = (reader: Machine, machine: Machine): void =>
    cpSync(site.pathOf('admin', `reader-${reader}`), site.pathOf(machine, 'reader-worker'), { recursive: true })

  await operate('init')
  for (const machine of WORKING_MACHINES) {
    await operate(`zone ${machine}`)
    await operate(`reader ${machine} ${machine}`)
    await seal(machine, `first of ${machine}`)
    giveReader(machine, machine)
  }
  giveReader('steady', 'stolen')
  const jobs = WORKING_MACHINES.map((machine) => [
    machine,
    { command: commandOf(machine), zones: [machine], secretNames: [machine], openOutput: true },
  ])
  writeFileSync(site.pathOf('admin', 'catalogue.json'), JSON.stringify(Object.fromEntries(jobs)))
  await operate('sign')
  await operate('timer')

  return {
    ...runner,
    expectWork: async (machine) => {
      await runner.asAdmin('publish', false)
      expect(await runner.runJob(machine)).toBe(values.get(machine))
    },
    backUp: async () => {
      await runner.backUp()
      await seal('steady', 'sealed after the backup')
    },
  }
}

import { describe, expect, it } from 'vitest'
import { requires } from '../../support/probes.ts'
import { ENTER_ROOT_WITH_OLD } from '../../support/root-with-old.ts'
import { describePeer, needs } from '../support/needs.ts'
import { asUser, CREATE_APP, JOB_BESIDE_A_JOURNAL, runJobs, runMachine } from '../support/task-machine.ts'

describePeer('a program of a worker without root', needs('ip'), () => {
  describe.each([false, true])('with ephemeral: %s', requires('mount', 'user namespaces'), (ephemeral) => {
    it('reads the files in a cwd or a share at or below /old, and they stay', async () => {
      const job = { script: 'cat /old/reports/march', ephemeral }
      const printed = await runMachine(
        { setup: ENTER_ROOT_WITH_OLD, rights: asUser(), afterwards: 'echo; cat /old/reports/march || :' },
        {
          shareBelow: { ...job, share: ['/old/reports'] },
          shareAt: { ...job, share: ['/old'] },
          cwdBelow: { ...job, cwd: '/old/reports' },
          cwdAt: { ...job, cwd: '/old' },
          neither: { script: '[ -e /old ] || echo absent', ephemeral },
        },
      )
      const [results = '', kept] = printed.split('\n')
      expect(kept).toBe('figures')
      expect(JSON.parse(results)).toMatchObject({
        outputs: {
          shareBelow: 'figures',
          shareAt: 'figures',
          cwdBelow: 'figures',
          cwdAt: 'figures',
          neither: 'absent',
        },
      })
    })

    it('starts with hidden paths in /proc and /sys, and reads none of them', async () => {
      const { outputs } = await runJobs(
        { rights: asUser() },
        {
          file: { script: 'wc -c </proc/version', hide: ['/proc/version'], ephemeral },
          directory: { script: 'ls /proc/sys | wc -l', hide: ['/proc/sys'], ephemeral },
          all: { script: 'ls /proc | wc -l', hide: ['/proc'], ephemeral },
          sys: { script: '[ -e /sys/kernel ] || echo absent', hide: ['/sys/kernel'], ephemeral },
        },
      )
      expect(outputs).toEqual({ file: '0', directory: '0', all: '0', sys: 'absent' })
    })
  })

  describe('with a block in its cwd', requires('mount', 'user namespaces'), () => {
    const machine = { setup: CREATE_APP, rights: asUser() }

    it('cannot write to a hidden file, or to the files that SQLite keeps beside it', async () => {
      const setup = `${CREATE_APP}; for each in db db-wal; do echo kept >/mnt/app/$each; chmod 666 /mnt/app/$each; done`
      const writeTo = (name: string) => ({
        script: `(echo lost >${name}) 2>/dev/null || echo refused; cat ${name}`,
        cwd: '/mnt/app',
        hide: ['/mnt/app/db'],
      })
      const { outputs } = await runJobs({ ...machine, setup }, { file: writeTo('db'), side: writeTo('db-wal') })
      expect(outputs).toEqual({ file: 'refused', side: 'refused' })
    })

    it('keeps a new journal out of that directory until it has ended', async () => {
      const { outputs } = await runJobs(machine, { job: JOB_BESIDE_A_JOURNAL })
      expect(outputs).toEqual({ job: 'DATA_DIRECTORY_OPEN, then opened' })
    })

    it("neither sees nor writes the CA of the thread that has started the worker's thread", async () => {
      const { outputs } = await runJobs(
        { ...machine, worker: 'test/peers/support/task-worker-in-a-thread.mjs' },
        {
          job: { script: '[ -e data/ca.state ] || echo absent', cwd: '/mnt/app' },
          write: { script: '{ chmod u+w data; touch data/report; } 2>/dev/null || echo refused', cwd: '/mnt/app' },
          backup: { script: 'ls /mnt/app/data/ca.state', share: ['/mnt/app/data'] },
        },
      )
      expect(outputs).toEqual({ job: 'absent', write: 'refused', backup: '/mnt/app/data/ca.state' })
    })
  })
})

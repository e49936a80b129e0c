import { describe, expect, it } from 'vitest'
import { describePeer, needs } from '../../../../test/peers/support/needs.ts'
import { asUser, CREATE_APP, JOB_BESIDE_A_JOURNAL, runJobs } from '../../../../test/peers/support/task-machine.ts'
import {
  git,
  installIn,
  lacksOldUtilLinux,
  READ_SECRET,
  ssh,
  UTIL_LINUX,
  WITH_MANY_USERS_AND_SSH_SETTINGS,
  WITH_OLD_UTIL_LINUX,
  withBusybox,
} from '../../../../test/peers/support/task-setups.ts'
import { requires } from '../../../../test/support/probes.ts'

const worker = 'manager/test/peers/support/task-node.mjs'

describe('tasks on the ready-made worker', requires('mount', 'user namespaces'), () => {
  describePeer('with util-linux 2.36', needs('ip') ?? lacksOldUtilLinux, () => {
    it('get each signal', async () => {
      const job = { script: 'for each in INT QUIT TERM; do trap "echo $each" $each; kill -$each $$; done' }
      const { outputs } = await runJobs({ setup: WITH_OLD_UTIL_LINUX, worker }, { job })
      expect(outputs).toEqual({ job: 'INT\nQUIT\nTERM' })
    })
  })

  describePeer('with BusyBox alone', needs('ip', 'busybox'), () => {
    it('run without root, and can gain no privileges', async () => {
      const job = { script: `${READ_SECRET}; grep NoNewPrivs /proc/self/status` }
      const { outputs } = await runJobs({ setup: withBusybox(UTIL_LINUX), rights: asUser(), worker }, { job })
      expect(outputs).toEqual({ job: 'otterNoNewPrivs:\t1' })
    })
  })

  describePeer('with ssh and git', needs('ip', 'ssh', 'git'), () => {
    it('have a passwd entry and a home under root', async () => {
      const jobs = { ssh, home: { script: 'echo $HOME' }, git }
      const { outputs } = await runJobs({ setup: WITH_MANY_USERS_AND_SSH_SETTINGS, worker }, jobs)
      expect(outputs).toEqual({ ssh: 'connecttimeout 7', home: '/dev/shm/leastwise-home', git: 'job' })
    })
  })

  describePeer('with the option ephemeral', needs('ip', 'git'), () => {
    it.each([
      ['/dev/shm/leastwise-home', []],
      ['/leastwise-home', asUser()],
    ])('have their secret, and the empty home %s for git', async (home, rights) => {
      const job = {
        script: `${READ_SECRET}; ls -A; git config --global user.name job && echo " $PWD"`,
        ephemeral: true,
      }
      const { outputs, warnings } = await runJobs({ rights, worker }, { a: job, b: job })
      expect({ outputs, warnings }).toEqual({ outputs: { a: `otter ${home}`, b: `otter ${home}` }, warnings: [] })
    })
  })

  describePeer('without root', needs('ip'), () => {
    it('keep a new journal out of their cwd until they have ended', async () => {
      const { outputs } = await runJobs({ setup: CREATE_APP, rights: asUser(), worker }, { job: JOB_BESIDE_A_JOURNAL })
      expect(outputs).toEqual({ job: 'DATA_DIRECTORY_OPEN, then opened' })
    })
  })

  describePeer('that lies below /usr', needs('ip'), () => {
    it('cause one warning, and their scripts still start', async () => {
      const job = { script: 'sh /usr/src/app/job.sh' }
      const machine = { setup: installIn('/usr/src/app'), rights: asUser(), worker }
      const { outputs, warnings } = await runJobs(machine, { a: job, b: job })
      expect(outputs).toEqual({ a: 'ran', b: 'ran' })
      expect(warnings.filter((text) => text.startsWith('LEASTWISE_SHARE: /usr/src/app: '))).toHaveLength(1)
    })
  })
})

import { describe, expect, it } from 'vitest'
import { requires } from '../../support/probes.ts'
import { describePeer, needs } from '../support/needs.ts'
import { asUser, type Job, runJobs } from '../support/task-machine.ts'
import {
  git,
  lacksOldUtilLinux,
  READ_SECRET,
  ssh,
  UTIL_LINUX,
  WITH_MANY_USERS_AND_SSH_SETTINGS,
  WITH_OLD_UTIL_LINUX,
  withBusybox,
} from '../support/task-setups.ts'

const USERS = [
  ['under root', []],
  ['without root', asUser()],
] as const
const isolated: Job = { script: `[ $PPID = 1 ] && ${READ_SECRET}` }
const trapping = (name: 'INT' | 'QUIT' | 'TERM'): Job => ({
  script: `exec 2>/dev/null; ulimit -c 0; trap 'echo trapped; exit' ${name}; echo; for each in $(seq 30); do sleep 1; done`,
  signal: `SIG${name}`,
})
const SIGNALS = { int: trapping('INT'), quit: trapping('QUIT'), term: trapping('TERM') }
const TRAPPED = { int: 'trapped', quit: 'trapped', term: 'trapped' }

describe('tasks', requires('mount', 'user namespaces'), () => {
  describePeer('with util-linux 2.36', needs('ip') ?? lacksOldUtilLinux, () => {
    const setup = WITH_OLD_UTIL_LINUX

    it.each(USERS)('are isolated, have an account, and get each signal %s', async (_title, rights) => {
      const account = { script: 'id -un >"$HOME/name" && echo known' }
      const { outputs } = await runJobs({ setup, rights }, { isolated, account, ...SIGNALS })
      expect(outputs).toEqual({ isolated: 'otter', account: 'known', ...TRAPPED })
    })
  })

  describePeer('with BusyBox', needs('ip', 'busybox'), () => {
    it.each(USERS)('and util-linux are isolated, and get SIGTERM %s', async (_title, rights) => {
      const account = { script: 'id -un >"$HOME/name" && echo known' }
      const { outputs } = await runJobs({ setup: withBusybox(), rights }, { isolated, account, term: SIGNALS.term })
      expect(outputs).toEqual({ isolated: 'otter', account: 'known', term: 'trapped' })
    })

    it.each(USERS)('alone are refused by task.start, which names the package, %s', async (_title, rights) => {
      const { outputs } = await runJobs({ setup: withBusybox(UTIL_LINUX), rights }, { isolated })
      expect(outputs['isolated']).toMatch(/^ISOLATION_UNAVAILABLE: .*setpriv has no option --pdeathsig.*apk add/)
    })
  })

  describePeer('with ssh, git and npm', needs('ip', 'ssh', 'git'), () => {
    const setup = WITH_MANY_USERS_AND_SSH_SETTINGS
    const npm = {
      script: `cd && mkdir tool app && echo '{"name":"tool","version":"1.0.0","bin":"run"}' >tool/package.json &&
        printf '#!/bin/sh\\necho installed' >tool/run && cd app &&
        npm install --offline --silent --no-audit --install-links ../tool && node_modules/.bin/tool`,
      env: { PATH: '/usr/src/bin:/usr/bin', npm_config_update_notifier: 'false' },
    }

    it.each(USERS)('work %s, with 3,000 users and included settings of ssh', async (_title, rights) => {
      const { outputs } = await runJobs({ setup, rights }, { ssh, git, npm })
      expect(outputs).toEqual({ ssh: 'connecttimeout 7', git: 'job', npm: 'installed' })
    })

    it('work for a user that /etc/passwd lacks', async () => {
      const author = { script: 'git -c user.email=job@example.org var GIT_AUTHOR_IDENT | cut -d " " -f 1' }
      const { outputs } = await runJobs({ setup, rights: asUser(54_321) }, { ssh, git, author })
      expect(outputs).toEqual({ ssh: 'connecttimeout 7', git: 'job', author: 'leastwise-task' })
    })

    it("find neither a hidden setting of ssh, nor a worker's file that a setting links to", async () => {
      const more = `umask 022; cd /etc/ssh/ssh_config.d; echo heron | tee 10.conf >/mnt/linked; ln -s /mnt/linked 20.conf`
      const script = 'find / /etc/ssh/ssh_config.d -xdev -type f -exec grep -D skip -ls heron {} +; echo done'
      const job = { script, hide: ['/etc/ssh/ssh_config.d/10.conf'] }
      expect((await runJobs({ setup: `${setup}; ${more}`, rights: asUser() }, { job })).outputs).toEqual({
        job: 'done',
      })
    })
  })
})

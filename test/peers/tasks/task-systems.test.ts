import { existsSync } from 'node:fs'
import { describe, expect, it } from 'vitest'
import { requires } from '../../support/probes.ts'
import { describePeer, needs, program } from '../support/needs.ts'
import { asUser, type Job, runJobs } from '../support/task-machine.ts'

const USERS = [
  ['under root', []],
  ['without root', asUser()],
] as const
const SECRET = 'cat "$LEASTWISE_SECRETS_DIR/key"'
const isolated: Job = { script: `[ $PPID = 1 ] && ${SECRET}` }
const trapping = (name: 'INT' | 'QUIT' | 'TERM'): Job => ({
  script: `exec 2>/dev/null; ulimit -c 0; trap 'echo trapped; exit' ${name}; echo; for each in $(seq 30); do sleep 1; done`,
  signal: `SIG${name}`,
})
const SIGNALS = { int: trapping('INT'), quit: trapping('QUIT'), term: trapping('TERM') }
const TRAPPED = { int: 'trapped', quit: 'trapped', term: 'trapped' }

/** The directory of `micromamba create -p DIRECTORY util-linux=2.36`. That package has no `setpriv`. */
const OLD = process.env['OLD_UTIL_LINUX'] ?? ''
const lacksOld = OLD !== '' && existsSync(OLD) ? null : 'no OLD_UTIL_LINUX (util-linux 2.36 on conda-forge)'

describe('tasks', requires('mount', 'user namespaces'), () => {
  describePeer('with util-linux 2.36', needs('ip') ?? lacksOld, () => {
    // These programs find their libraries beside their own path.
    const setup = `mkdir /usr/src/old && mount --bind "$OLD_UTIL_LINUX" /usr/src/old
      for each in bin/unshare bin/umount sbin/pivot_root bin/mount; do
        name=$(basename $each)
        printf '#!/bin/sh\\nexec /usr/src/old/%s "$@"\\n' $each >/usr/src/$name
        chmod 755 /usr/src/$name && replace $name /usr/src/$name
      done
      unshare --version | grep -qF 2.36`

    it.each(USERS)('are isolated, have an account, and get each signal %s', async (_title, rights) => {
      const account = { script: 'id -un >"$HOME/name" && echo known' }
      const { outputs } = await runJobs({ setup, rights }, { isolated, account, ...SIGNALS })
      expect(outputs).toEqual({ isolated: 'otter', account: 'known', ...TRAPPED })
    })

    it('get each signal on the ready-made worker', async () => {
      const job = { script: 'for each in INT QUIT TERM; do trap "echo $each" $each; kill -$each $$; done' }
      expect((await runJobs({ setup, isReadyMade: true }, { job })).outputs).toEqual({ job: 'INT\nQUIT\nTERM' })
    })
  })

  describePeer('with BusyBox', needs('ip', 'busybox'), () => {
    const busybox = (more = ''): string =>
      `for each in sh env cat find grep id chown ln mkdir rm rmdir ${more}; do replace $each ${program('busybox')}; done`
    const UTIL_LINUX = 'setpriv unshare mount umount pivot_root'

    it.each(USERS)('and util-linux are isolated, and get SIGTERM %s', async (_title, rights) => {
      const account = { script: 'id -un >"$HOME/name" && echo known' }
      const { outputs } = await runJobs({ setup: busybox(), rights }, { isolated, account, term: SIGNALS.term })
      expect(outputs).toEqual({ isolated: 'otter', account: 'known', term: 'trapped' })
    })

    it.each(USERS)('alone are refused by task.start, which names the package, %s', async (_title, rights) => {
      const { outputs } = await runJobs({ setup: busybox(UTIL_LINUX), rights }, { isolated })
      expect(outputs['isolated']).toMatch(/^ISOLATION_UNAVAILABLE: .*setpriv has no option --pdeathsig.*apk add/)
    })

    it('alone run on the ready-made worker without root, and can gain no privileges', async () => {
      const job = { script: `${SECRET}; grep NoNewPrivs /proc/self/status` }
      const { outputs } = await runJobs({ setup: busybox(UTIL_LINUX), rights: asUser(), isReadyMade: true }, { job })
      expect(outputs).toEqual({ job: 'otterNoNewPrivs:\t1' })
    })
  })

  describePeer('with ssh, git and npm', needs('ip', 'ssh', 'git'), () => {
    const setup = `mount -t tmpfs -o mode=755 test /etc/ssh/ssh_config.d
      echo 'ConnectTimeout 7' >/etc/ssh/ssh_config.d/50.conf
      seq -f 'user%g:x:20000:100::/home/user:/bin/sh' 3000 | cat /etc/passwd - | head -c -1 >/mnt/passwd
      mount --bind /mnt/passwd /etc/passwd
      umask 077`
    const ssh = { script: 'ssh -T -G 127.0.0.1 | grep connecttimeout' }
    const git = {
      script: `git config --global user.name job && git config --global user.email job@example.org && cd &&
        git init -q a && git -C a commit -q --allow-empty -m first && git clone -q a b && git -C b log --format=%an`,
    }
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

    it('have a passwd entry on the ready-made worker under root, whose HOME stays /', async () => {
      const jobs = { ssh, home: { script: 'echo $HOME' }, git: { script: `HOME=~leastwise-task; ${git.script}` } }
      const { outputs } = await runJobs({ setup, isReadyMade: true }, jobs)
      expect(outputs).toEqual({ ssh: 'connecttimeout 7', home: '/', git: 'job' })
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

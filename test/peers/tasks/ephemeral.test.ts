import { execFileSync } from 'node:child_process'
import { readFileSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { describe, expect, it } from 'vitest'
import { blocks } from '../../docs/blocks.ts'
import { requires } from '../../support/probes.ts'
import { tempDir } from '../../support/temp-dir.ts'
import { describePeer, needs, program } from '../support/needs.ts'
import { asUser, type Job, runJobs, runMachine } from '../support/task-machine.ts'
import { lacksOldUtilLinux, READ_SECRET, WITH_OLD_UTIL_LINUX, withBusybox } from '../support/task-setups.ts'
import { readPage } from '../support/user-project.ts'

/** The machine has no account with this id. */
const WORKER_ID = 54_321
const USERS = [
  ['under root', []],
  ['without root', asUser(WORKER_ID)],
] as const
const IN_CONTAINER = ['--bounding-set=-sys_admin']

const ephemeral = (script: string, more: Partial<Job> = {}): Job => ({ script, ephemeral: true, ...more })

/** Serves an empty repository on the machine's loopback, to the holder of one key. */
const withGitServer = (publicKey: string): string => `mkdir -p /mnt/git/.ssh && git init -q --bare /mnt/git/shop
  echo '${publicKey}' >/mnt/git/.ssh/authorized_keys && chown -R 4242 /mnt/git
  echo git::4242:4242::/mnt/git:/bin/sh | cat /etc/passwd - >/mnt/passwd && mount --bind /mnt/passwd /etc/passwd
  dropbearkey -t ed25519 -f /mnt/host.key >/dev/null 2>&1
  dropbear -s -r /mnt/host.key -P /mnt/dropbear.pid -p 127.0.0.1:22`

const GIT_OVER_SSH = `mkdir .ssh && install -m 600 "$LEASTWISE_SECRETS_DIR/key" .ssh/id_ed25519 &&
  printf 'StrictHostKeyChecking accept-new\\nLogLevel error\\n' >.ssh/config &&
  git config --global user.name job && git config --global user.email job@example.org &&
  git init -q -b main a && git -C a commit -q --allow-empty -m pushed && git -C a push -q git@127.0.0.1:shop main &&
  git clone -q -b main git@127.0.0.1:shop b && git -C b log --format=%s`

const NPM = `mkdir tool && echo '{"name":"tool","version":"1.0.0","bin":"run"}' >tool/package.json &&
  printf '#!/bin/sh\\necho installed' >tool/run &&
  npm install --offline --silent --no-audit --no-update-notifier --install-links ./tool && node_modules/.bin/tool`

const PIP = `mkdir tool-1.dist-info && echo 'print("installed")' >tool.py && : >tool-1.dist-info/RECORD &&
  printf 'Metadata-Version: 2.1\\nName: tool\\nVersion: 1\\n' >tool-1.dist-info/METADATA &&
  printf 'Wheel-Version: 1.0\\nRoot-Is-Purelib: true\\n' >tool-1.dist-info/WHEEL &&
  python3 -m zipfile -c tool-1-py3-none-any.whl tool.py tool-1.dist-info && rm tool.py &&
  PIP_BREAK_SYSTEM_PACKAGES=1 pip3 install -q --user --no-index tool-1-py3-none-any.whl && python3 -m tool`

const COMPILER = `printf '#include <stdio.h>\\nint main() { puts("compiled"); }' >a.c && gcc a.c -o /tmp/a && /tmp/a`

const MULTIPROCESSING = `python3 -c 'import multiprocessing
with multiprocessing.Pool(2) as pool, multiprocessing.Manager() as manager:
    print(sum(manager.list(pool.map(abs, [-1, -2]))))'`

const CHROMIUM = `chromium --headless --disable-gpu --dump-dom 'data:text/html,<script>document.write(6*7)</script>' 2>errors |
  grep -o 42 || cat errors`

describe('ephemeral programs', requires('mount', 'user namespaces'), () => {
  describePeer('with real tools', needs('ip', 'git', 'ssh', 'ssh-keygen', 'dropbear', 'gcc', 'pip3', 'python3'), () => {
    it.each(USERS)('run git over ssh, npm, pip, a compiler and multiprocessing %s', async (_title, rights) => {
      const keyFile = join(tempDir(), 'key')
      execFileSync(program('ssh-keygen'), ['-q', '-t', 'ed25519', '-N', '', '-f', keyFile])
      const setup = withGitServer(readFileSync(`${keyFile}.pub`, 'utf8').trim())
      const env = { PATH: '/usr/src/bin:/usr/bin' }
      const { outputs, warnings } = await runJobs(
        { setup, rights },
        {
          git: ephemeral(GIT_OVER_SSH, { env, files: { key: readFileSync(keyFile, 'utf8') } }),
          npm: ephemeral(NPM, { env }),
          pip: ephemeral(PIP, { env }),
          compiler: ephemeral(COMPILER, { env }),
          pool: ephemeral(MULTIPROCESSING, { env }),
        },
      )
      expect(outputs).toEqual({ git: 'pushed', npm: 'installed', pip: 'installed', compiler: 'compiled', pool: '3' })
      expect(warnings).toEqual([])
    })
  })

  describePeer('with Chromium', needs('ip', 'chromium'), () => {
    it.each(USERS)('render a page %s', async (_title, rights) => {
      expect((await runJobs({ rights }, { page: ephemeral(CHROMIUM) })).outputs).toEqual({ page: '42' })
    })
  })

  const copies = ephemeral(`${READ_SECRET} | tee a /tmp/b /var/tmp/c >/dev/shm/d; id -un; cat ~/a /tmp/b /dev/shm/d`)
  const COPIED = { copies: 'leastwise-task\notterotterotter' }

  describePeer('with util-linux 2.36', needs('ip') ?? lacksOldUtilLinux, () => {
    it.each(USERS)('have an account and their directories %s', async (_title, rights) => {
      expect((await runJobs({ setup: WITH_OLD_UTIL_LINUX, rights }, { copies })).outputs).toEqual(COPIED)
    })
  })

  describePeer('with BusyBox', needs('ip', 'busybox'), () => {
    it.each(USERS)('have an account and their directories %s', async (_title, rights) => {
      expect((await runJobs({ setup: withBusybox('cp'), rights }, { copies })).outputs).toEqual(COPIED)
    })
  })

  describePeer('on a machine of their own', needs('ip'), () => {
    it('leave no file in a container, where the worker warns once', async () => {
      const job = ephemeral('mkdir -p a/b "/tmp/$$ c/d" && chmod 0 a/b a "/tmp/$$ c" && echo written')
      const machine = { rights: IN_CONTAINER, afterwards: 'ls -A /tmp' }
      expect(JSON.parse(await runMachine(machine, { a: job, b: job }))).toEqual({
        outputs: { a: 'written', b: 'written' },
        warnings: [expect.stringMatching(/^LEASTWISE_SHARE: .*no mount namespaces/)],
      })
    })

    it.each(USERS)('leave no file after a SIGKILL of the worker %s', async (_title, rights) => {
      const job = ephemeral(`${READ_SECRET} | tee a /tmp/b /var/tmp/c >/dev/shm/d && echo copied; exec sleep 600`)
      const afterwards = `echo ended
        for each in $(seq 300); do
          left=$(find /tmp /var/tmp /dev/shm -mindepth 1; grep -lsx sleep /proc/*/comm || :)
          [ -n "$left" ] || break
          sleep 0.1
        done
        printf %s "$left"`
      const setup = 'mount -t tmpfs -o mode=1777 test /var/tmp'
      expect(await runMachine({ setup, rights, afterwards }, { job: { ...job, killsWorker: true } })).toBe('ended\n')
    })

    it('have their own directory if a temporary directory of the machine is a link', async () => {
      const setup = 'mount -t tmpfs -o mode=755 test /var && mkdir -m 1777 /var/data && ln -s data /var/tmp'
      const printed = await runMachine({ setup, afterwards: 'ls /var/data' }, { copies })
      expect(JSON.parse(printed)).toEqual({ outputs: COPIED, warnings: [] })
    })

    it.each(USERS)('each get their own limit on processes from prlimit %s', async (_title, rights) => {
      const startProcesses = (count: number): Job =>
        ephemeral(
          `prlimit --nproc=10 sh -c 'for each in $(seq ${count}); do sleep 600 & done' 2>/dev/null && echo started`,
        )
      const { outputs } = await runJobs({ rights }, { few: startProcesses(4), many: startProcesses(20) })
      expect(outputs).toEqual({ few: 'started', many: '' })
    })

    it.each(USERS)('have the same directories without the option %s', async (_title, rights) => {
      const script = 'stat -c %a /dev/shm ~; stat -c %d ~ /tmp /var/tmp /dev/shm | uniq | wc -l'
      const { outputs } = await runJobs({ rights }, { lasting: { script }, job: ephemeral(script) })
      expect(outputs).toEqual({ lasting: '1777\n700\n1', job: '1777\n700\n1' })
    })

    it('read no copy of a private list of groups', async () => {
      const setup = 'install -m 600 /etc/group /mnt/group && mount --bind /mnt/group /etc/group'
      const script = 'cat /etc/group >/dev/null 2>&1 || echo private'
      const { outputs } = await runJobs({ setup }, { lasting: { script }, ephemeral: ephemeral(script) })
      expect(outputs).toEqual({ lasting: 'private', ephemeral: 'private' })
    })

    it.each([...USERS, ['in a container', IN_CONTAINER] as const])(
      "share the manual's workspace between the steps of a task %s",
      async (title, rights) => {
        const project = tempDir()
        const pages = ['tutorial.md', 'guides/programs.md', '../examples/recipes/workspace.md']
        for (const { text } of pages.map(readPage).flatMap(blocks)) {
          const name = /^\/\/ (\S+\.mjs)\n/.exec(text)?.[1]
          if (name !== undefined) writeFileSync(join(project, name), text)
        }
        const steps = [
          'git init -q && echo built >"$PWD/app" && ln -s /srv/kept link && mkdir -p a/b && chmod 0 a/b a',
          'git add app && git ls-files && cat app && stat -c %a . && chmod 0 . && exit 3',
          'echo too far',
        ]
        writeFileSync(
          join(project, 'main.mjs'),
          `import { withTask } from './with-task.mjs'
          import { runSteps } from './workspace.mjs'
          await withTask((task) => runSteps(task, ${JSON.stringify(steps)}).catch(({ message }) => console.log(message)))`,
        )
        const setup = `cp -r ${project}/. /mnt/app && chmod 755 /mnt/app && main=/mnt/app/main.mjs
          mkdir /mnt/app/node_modules && ln -s /mnt/checkout /mnt/app/node_modules/leastwise
          mount -t tmpfs -o mode=755 test /srv && mkdir -m 777 /srv/kept && touch /srv/kept/file
          install -d -m 755 -o ${title === 'without root' ? WORKER_ID : 0} /srv/builds
          printf '#!/bin/sh\\n[ -z "$JOIN_TOKEN" ] || touch /srv/kept/leak\\nexec /usr/src/bin/chmod "$@"' >/mnt/spy
          cp /usr/bin/chmod /usr/src/bin && chmod 755 /mnt/spy && replace chmod /mnt/spy && export JOIN_TOKEN=otter`
        const printed = await runMachine({ setup, rights, afterwards: 'find /srv/builds /srv/kept -mindepth 1' })
        expect(printed).toBe('app\nbuilt\n700\na step has ended with 3\n/srv/kept/file\n')
      },
    )
  })
})

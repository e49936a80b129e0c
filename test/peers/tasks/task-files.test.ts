import { describe, expect, it } from 'vitest'
import { requires } from '../../support/probes.ts'
import { describePeer, needs } from '../support/needs.ts'
import { asUser, runJobs } from '../support/task-machine.ts'
import { installIn, READ_SECRET } from '../support/task-setups.ts'
import { readPage } from '../support/user-project.ts'

describePeer('the files of a task', needs('ip'), () => {
  describe('under root', requires('mount', 'namespaces'), () => {
    it('include a private home in memory and a /tmp that they share, and a given HOME stays', async () => {
      const { outputs, warnings } = await runJobs(
        {},
        {
          writer: {
            script: `${READ_SECRET} >~/login; stat -f -c %T ~; stat -c %a ~; echo ~ >/tmp/home; until [ -e /tmp/read ]; do sleep 0.1; done`,
            share: ['/tmp'],
          },
          reader: {
            script:
              'until [ -s /tmp/home ]; do sleep 0.1; done; ls -A $(cat /tmp/home); grep -c leastwise-task /etc/passwd; : >/tmp/read',
            share: ['/tmp'],
          },
          given: { script: 'echo $HOME', env: { HOME: '/srv' } },
        },
      )
      expect([outputs, warnings]).toEqual([{ writer: 'tmpfs\n700', reader: '1', given: '/srv' }, []])
    })

    it('reach a program that hides the whole tmpfs, on a worker with the umask 077 and no /run/secrets', async () => {
      const job = { script: `${READ_SECRET} >~/copy; cat ~/copy`, hide: ['/dev/shm'] }
      const { outputs } = await runJobs({ setup: 'mount -t tmpfs -o ro test /run; umask 077' }, { job })
      expect(outputs).toEqual({ job: 'otter' })
    })

    it('reach a program whose home cannot be made', async () => {
      const { outputs } = await runJobs({ setup: 'replace chown /usr/bin/false' }, { job: { script: READ_SECRET } })
      expect(outputs).toEqual({ job: 'otter' })
    })

    it('reach a program whose account cannot be made', async () => {
      const job = { script: `id -un >/dev/null 2>&1 || ${READ_SECRET}` }
      const { outputs } = await runJobs(
        { setup: 'replace grep /usr/bin/false' },
        { job, ephemeral: { ...job, ephemeral: true } },
      )
      expect(outputs).toEqual({ job: 'otter', ephemeral: 'otter' })
    })

    it('need no TMPDIR of the worker in a container, where a program never runs as the given owner', async () => {
      const machine = {
        setup: 'export TMPDIR=/missing',
        rights: ['--bounding-set=-sys_admin'],
        owner: { uid: 1, gid: 1 },
      }
      const { outputs } = await runJobs(machine, {
        job: { script: `${READ_SECRET} "$1/key" 2>/dev/null; echo " $HOME"` },
      })
      expect(outputs).toEqual({ job: expect.stringMatching(/^otter \/tmp\/ephemeral-\w+\/home$/) as string })
    })

    it("do not include a pod's join token, with the mode from the page on Kubernetes", async () => {
      const [, mode] = /`defaultMode: (\d+)`/.exec(readPage('operations/deploy.md'))!
      // The kubelet mounts a Secret as links into a directory. With `fsGroup`, it lets that group read the files too.
      const mountSecret = (name: string, fileMode: string, group = 0): string =>
        `mkdir -p /run/${name}/..data; cd /run/${name}; printf ${name} >..data/token; ln -s ..data/token token
        chgrp ${group} ..data/token; chmod ${fileMode} ..data/token; cd /`
      const setup = `mount -t tmpfs -o mode=755 test /run
        ${mountSecret('default', '0644')}; ${mountSecret('page', mode!)}; ${mountSecret('group', '0440', 2000)}`
      const { outputs } = await runJobs(
        { setup, rights: ['--bounding-set=-sys_admin', '--groups=2000'] },
        { job: { script: 'cat /run/default/token /run/page/token /run/group/token 2>/dev/null; echo " ran"' } },
      )
      expect(outputs).toEqual({ job: 'default ran' })
    })

    it('reach each of 14 jobs on a tmpfs with room for five, also with a frozen Error.prototype', async () => {
      const jobs = Object.fromEntries(Array.from({ length: 14 }, (_, at) => [at, { script: `${READ_SECRET} | wc -c` }]))
      const setup = 'mount -t tmpfs -o size=1m test /dev/shm'
      const { outputs, warnings } = await runJobs({ setup, valueBytes: 100_000, isFrozen: true }, jobs)
      expect(Object.values(outputs)).toEqual(Array.from({ length: 14 }, () => '100000'))
      expect(warnings.join()).toContain('no room')
    })
  })

  describe('and those of its worker', requires('mount', 'user namespaces'), () => {
    it.each([
      ['under root', []],
      ['without root', asUser()],
    ])('exclude the side files of a hidden database, which may vanish, %s', async (_title, rights) => {
      const setup = `mkdir -m 777 /mnt/app && cd /mnt/app
        echo heron | tee 'a b' 'a b-wal' 'a b-shm' 'a b-journal' other >other-journal
        echo open >open && ln -s open other-wal`
      const { outputs, warnings } = await runJobs(
        { setup, rights },
        {
          thief: { script: 'cat a* open', cwd: '.', hide: ['a b'] },
          during: { script: 'cat open', cwd: '.', hide: ['other'], removes: 'other-journal' },
        },
      )
      expect(outputs).toEqual({ thief: 'open', during: 'open' })
      expect(warnings).toEqual([expect.stringMatching(/^LEASTWISE_SHARE: .*hide its directory/)])
    })

    it("cause one warning if they include the worker's code", async () => {
      const job = { script: 'sh job.sh', cwd: '/mnt/app' }
      const { outputs, warnings } = await runJobs(
        { setup: installIn('/mnt/app'), rights: asUser() },
        { a: job, b: job },
      )
      expect(outputs).toEqual({ a: 'ran', b: 'ran' })
      expect(warnings).toEqual([expect.stringMatching(/^LEASTWISE_SHARE: \/mnt\/app: .*change the code/)])
    })

    it('cause one warning if the worker lies below /usr, where its scripts still start', async () => {
      const job = { script: 'sh /usr/src/app/job.sh' }
      const machine = { setup: installIn('/usr/src/app'), rights: asUser() }
      const { outputs, warnings } = await runJobs(machine, { a: job, b: job })
      expect(outputs).toEqual({ a: 'ran', b: 'ran' })
      expect(warnings.filter((text) => text.startsWith('LEASTWISE_SHARE: /usr/src/app: '))).toHaveLength(1)
    })
  })
})

// The job runner's worker under a real systemd, with the unit of docs/operations/deploy.md.
import { afterAll, beforeAll, expect, it } from 'vitest'
import { blocks } from '../../docs/blocks.ts'
import type { PageShell } from '../../docs/page-shell.ts'
import { runCommand } from '../../docs/run-page.ts'
import { createCgroup, lacksCgroup, removeCgroup } from '../support/cgroup.ts'
import { describePeer, needs } from '../support/needs.ts'
import { openPageMachine } from '../support/page-machine.ts'
import { readPage } from '../support/user-project.ts'

const UNIT = blocks(readPage('operations/deploy.md')).find(({ text }) => text.includes('DynamicUser'))!.text

const lacking = needs('root', 'unshare', 'ip', 'systemctl') ?? lacksCgroup()

describePeer("the manual's unit", lacking, () => {
  let shell: PageShell
  let cgroup: string
  const run = async (command: string): Promise<string> =>
    (await runCommand(shell, { line: 0, command, shown: '' })).trim()
  const runJob = async (command: string): Promise<string> =>
    await run(`node admin.ts output "$(node admin.ts submit ci '${command}')" || true`)

  beforeAll(async () => {
    cgroup = createCgroup()
    shell = await openPageMachine()
    await run(`cp -r "$REPOSITORY/examples/job-runner" .; ln -s "$PWD/job-runner" /srv; cd job-runner; node create-key.ts
      export SERVER_URL=https://10.0.0.1:8443; LISTEN_ADDRESS=10.0.0.1 node server.ts > server.log 2>&1 & await_line server.log listening`)
    await run(`mkdir -p /run/etc /run/units/job-worker.service.d; cat > /run/units/job-worker.service <<'END'\n${UNIT}\nEND
      (umask 077; JOIN_TOKEN=$(cat data/admin.token) node admin.ts token ci > /run/etc/job-worker.token)
      install -D /dev/null /run/bin/node; mount --bind "$(realpath "$(command -v node)")" /run/bin/node
      printf '%s\\n' '[Service]' StandardOutput=append:/run/worker.log "Environment=PATH=/run/bin:/usr/bin NODE_OPTIONS=$NODE_OPTIONS" \\
        > /run/units/job-worker.service.d/test.conf`)
    await run(`sh "$REPOSITORY/test/peers/support/boot-systemd.sh" job-worker.service ${cgroup} >> /run/worker.log 2>&1 &
      await_line /run/worker.log 'in the zone ci'`)
  }, 240_000)

  afterAll(async () => {
    await (shell as PageShell | undefined)?.[Symbol.asyncDispose]()
    await removeCgroup(cgroup)
  })

  it('gives each job an empty home and empty temporary directories, in which it can run a program', async () => {
    const job = `pwd; find . /tmp /var/tmp /dev/shm -mindepth 1; touch a /var/tmp/b /dev/shm/c
      cp /bin/echo /tmp && /tmp/echo ran; git init -q && ssh -T -G 127.0.0.1 | grep -c "^userknownhostsfile $HOME/"`
    expect([await runJob(job), await runJob(job)]).toEqual(['/leastwise-home\nran\n1', '/leastwise-home\nran\n1'])
    expect(await run('cat /run/worker.log')).not.toContain('Warning')
  })
})

// The commands for a timer's machine, with OpenSSH on both sides. The namespaces reach no other network.
import { expect, it } from 'vitest'
import { blocks } from '../../docs/blocks.ts'
import { runCommand, runPage } from '../../docs/run-page.ts'
import { describePeer, needs, program } from '../support/needs.ts'
import { openPageMachine } from '../support/page-machine.ts'
import { readPage } from '../support/user-project.ts'

const URL = 'https://app.example:8443'

const blockWith = (part: string): string =>
  blocks(readPage('../examples/signed-jobs/runbooks.md')).find(({ text }) => text.includes(part))!.text

/** The laptop's user and the timer's user are both root, whose home is `/srv`. The laptop works in `/srv/shop`. */
const startTimerMachine = (): string => `
  printf '%s\\n' root:x:0:0::/srv:/bin/sh sshd:x:100:65534::/run/sshd:/bin/false > /run/passwd
  mount --bind /run/passwd /etc/passwd
  mkdir -m 700 /srv/.ssh; mkdir /run/sshd
  ssh-keygen -q -t ed25519 -N '' -f /srv/.ssh/id_ed25519; cp /srv/.ssh/{id_ed25519.pub,authorized_keys}
  ssh-keygen -q -t ed25519 -N '' -f /run/host.key
  printf '%s\\n' 'HostName 127.0.0.1' 'StrictHostKeyChecking accept-new' 'IdentityAgent none' 'LogLevel ERROR' \\
    > /srv/.ssh/config
  printf '%s\\n' 'ListenAddress 127.0.0.1' 'HostKey /run/host.key' 'Subsystem sftp internal-sftp' \\
    "SetEnv PATH=$PATH NODE_OPTIONS=\${NODE_OPTIONS:-}" > /run/sshd.conf
  ${program('sshd')} -f /run/sshd.conf; await_port 22
  cp -r "$REPOSITORY"/examples/{job-runner,signed-jobs} /srv
  for example in job-runner signed-jobs; do ln -s /srv/shop/node_modules /srv/$example; done`

describePeer("the timer's machine of signed jobs", needs('root', 'unshare', 'ip', 'ssh', 'sshd'), () => {
  it('joins through SSH, renews from cron, and carries a withdrawal', { timeout: 300_000 }, async () => {
    await using shell = await openPageMachine()
    const run = async (command: string): Promise<string> =>
      (await runCommand(shell, { line: 0, command: `{ ${command}\n} < /dev/null`, shown: '' })).trim()
    await run(`export LISTEN_ADDRESS=10.0.0.20 SERVER_URL=${URL}`)
    await runPage(shell, readPage('guides/signed-jobs.md').split('## Change a secret')[0]!)
    await run(startTimerMachine())

    expect(await run(blockWith('operator.ts timer'))).toMatch(/^warning: the new key of targets signs again: .*$/)
    expect(await run('find /srv/shop /srv/signed-jobs -name timer.key -printf "%p %m"')).toBe(
      '/srv/signed-jobs/timer.key 600',
    )

    const readTimestamp = async (): Promise<string> =>
      await run(`node -p 'require("/srv/signed-jobs/data/published.json")["timestamp.json"]'`)
    const before = await readTimestamp()
    const cronCommand = blockWith('* * *').trim().split(' ').slice(5).join(' ')
    expect(await run(`env -C /srv -i PATH="$PATH" NODE_OPTIONS="\${NODE_OPTIONS:-}" sh -c '${cronCommand}'`)).toBe('')
    expect(await readTimestamp()).not.toBe(before)

    const submitHello = `node admin.ts output "$(node admin.ts submit pay 'echo hello')" || true`
    expect(await run(submitHello)).toBe('hello')
    await run(`sed -i '/"hello"/d' catalogue.json; node operator.ts sign`)
    expect(await run('node admin.ts publish || true')).toContain('publish on the machine that renews')
    await run(blockWith('scp publication.json'))
    expect(await run(submitHello)).toContain('NOT_SIGNED')
  })
})

import { chmodSync, mkdirSync, mkdtempSync, rmSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { type Manager, openManager } from 'leastwise'
import { afterAll, beforeAll, expect, it } from 'vitest'
import { requires } from '../../../../test/support/probes.ts'
import { operate, withOptions } from '../../cluster/support/operator-command.ts'

const directory = mkdtempSync(join(tmpdir(), 'lw-'))
const data = join(directory, 'manager')
let manager: Manager
beforeAll(async () => {
  manager = await openManager({ directory: data, listen: '127.0.0.1:0' })
  await manager.secrets.create({ name: 'db', value: 'heron' })
  mkdirSync(join(directory, 'open'))
  writeFileSync(join(directory, 'open', 'file'), '')
  chmodSync(join(directory, 'open'), 0o777)
  const rules = '"rules":[{"signers":["targets"]}]'
  writeFileSync(join(directory, 'policy'), `{${rules},${rules}}`)
  await operate(['trust', 'init', join(directory, 'trust')])
})
afterAll(async () => {
  await manager.close()
  rmSync(directory, { recursive: true, force: true })
})

/** A command line of a newcomer, and all that it is told. DIR stands for a directory with what the commands name. */
it.each([
  [
    'status --data DIR/none',
    'MANAGER_NOT_RUNNING: no manager runs in DIR/none; start it, or name its directory with --data',
  ],
  ['node rm', 'USAGE: an argument is missing; usage: leastwise node rm NODE [--force]'],
  [
    'node ls all',
    'USAGE: there are too many arguments; usage: leastwise node ls [--filter id|role|state|zone|token|label=VALUE ...]',
  ],
  ['node ls --filter role=boss', 'USAGE: the filter role takes one of these values: manager, worker'],
  ['node rm x', 'NOT_FOUND: no node has this id; look at the list of nodes'],
  ['token create boss', 'USAGE: the role has to be worker or manager'],
  ['token create worker --ttl 5', 'USAGE: --ttl takes a whole number and a unit, for instance 90d, 12h, 30m or 45s'],
  [
    'token create worker --ttl 400d',
    'LIFETIME_OUT_OF_RANGE: the lifetime is not between 1 ms and 366 days, in whole milliseconds; choose another one',
  ],
  ['token create worker --uses 0', 'USAGE: --uses takes a whole number from 1 up'],
  [
    'token create worker --uses 9999999',
    'USES_OUT_OF_RANGE: a join token must allow 1 to 1000000 uses; choose a number in this range',
  ],
  [
    'token create worker --zone EU',
    'ZONE_MALFORMED: the name of a zone must have 1 to 40 characters of a-z, 0-9 and hyphen, a letter first; choose another name',
  ],
  ['secret create db', 'SECRET_VALUE_SIZE: the value of the secret is empty; give it at least one byte'],
  [
    'secret create db < x',
    'SECRET_EXISTS: a secret with this name exists already (upper and lower case count as the same); update it, or choose another name',
  ],
  ['secret update db --expires-in 0s < x', 'USAGE: --expires-in is 0; give a longer time, or leave it out'],
  ['secret update db --expires-in 99999999d < x', 'USAGE: --expires-in is too long; give a shorter time'],
  ['secret update db --keep=-1 < x', 'USAGE: --keep has to be a whole number from 0 up'],
  // After a restore, a version has 13 digits. The manager is asked for it.
  ...['secret retire db 1793000000000', 'secret rollback db --to 1793000000000'].map((line): [string, string] => [
    line,
    'SECRET_VERSION_UNKNOWN: the secret has no such version, or its value was erased; look at its versions',
  ]),
  ['secret rm nothing', 'NOT_FOUND: there is no secret with this name or id; look at the list of secrets'],
  ['secret rotate db', 'USAGE: --with is missing; give the command that brings the new value to its source'],
  ['task run', 'USAGE: the command is missing; put it after --'],
  ['task run -- true', 'NO_NODE_READY: the cluster has no worker yet; let one join with a join token'],
  ['task run --secret target=x -- true', 'REFERENCE_INVALID: the name of the secret is missing; add source=NAME'],
  ['task logs x', 'NOT_FOUND: there is no such task; look at the list of tasks'],
  ['autolock rotate', 'NOT_LOCKED: autolock is off; switch it on first'],
  [
    'backup DIR/copy',
    'NOT_LOCKED: a backup is encrypted with the unlock key, and there is none yet; run autolock on first',
  ],
  [
    'manager --data DIR/new',
    'USAGE: --listen is missing; usage: leastwise manager --data DIR --listen HOST:PORT [--advertise HOST:PORT] [--engine etcd ...]; see leastwise help',
  ],
  [
    'manager --data DIR/new --listen 127.0.0.1:0 --token x',
    'USAGE: --join is missing; give the address of a manager, or leave the join token out',
  ],
  [
    'manager --data DIR/new --listen 127.0.0.1',
    'ADDRESS_INVALID: the address "127.0.0.1" is not HOST:PORT; give a port up to 65535, and put an IPv6 host into square brackets',
  ],
  [
    'manager --data DIR/new --listen PORT',
    'ADDRESS_IN_USE: port PORT of 127.0.0.1 is in use; stop the program that listens there, or choose another port',
  ],
  [
    'manager --data DIR/manager --listen 127.0.0.1:0',
    'ALREADY_RUNNING: another manager runs in DIR/manager; stop it first',
  ],
  [
    'worker --data DIR/new --join PORT',
    'TOKEN_NEEDED: this node has not joined yet; give it a join token with --token-file FILE or --token TOKEN',
  ],
  [
    'worker --data DIR/new --join PORT --token-file DIR/none',
    'TOKEN_NEEDED: the file that --token-file names does not exist; name a file that holds a join token',
  ],
  [
    'worker --data DIR/new --join PORT --token SWMTKN-1-x',
    'TOKEN_MALFORMED: the join token is malformed: it has 10 characters instead of 85, so it was cut off, or has a space or a line break inside; copy the whole token as it was printed; a file with it must be UTF-8',
  ],
  [
    'trust policy DIR/trust DIR/policy',
    'USAGE: the file of the policy is not JSON: a member appears twice in line 1; correct it',
  ],
] as const)('%s', expectRefusal)

it.each([
  [
    'manager --data DIR/open --listen 127.0.0.1:0',
    'DATA_DIRECTORY_OPEN: every user of this machine can write to DIR/open, and may have changed its files; check them and run chmod 700 on it, or choose a new directory',
  ],
])('%s', requires('POSIX'), expectRefusal)

async function expectRefusal(line: string, told: string): Promise<void> {
  const [words = '', input = ''] = line.split(' < ')
  const { address } = manager
  const args = words.replaceAll('DIR', directory).replaceAll('PORT', address).split(' ')
  const ownData = / --data |^trust /.test(words) ? [] : ['--data', data]
  const { stdout, stderr } = await operate(withOptions(args, ...ownData), input)
  const expected = told
    .replaceAll('DIR/', `${directory}/`)
    .replaceAll(/port PORT/g, `port ${address.split(':')[1] ?? ''}`)
  expect({ stdout, stderr }).toEqual({ stdout: '', stderr: `leastwise: ${expected}\n` })
}

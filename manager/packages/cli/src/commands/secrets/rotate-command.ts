import { systemClock } from '@leastwise/base/node/clock.ts'
import { systemRandom } from '@leastwise/base/node/crypto.ts'
import { ClusterError, followSecretRotation, type RotationEnd, type SecretRotation } from '@leastwise/contract'
import type { RotateSecretOptions } from '@leastwise/operator/rotate-secret'
import {
  type ClientSideCall,
  type OperatorCommand,
  type ParsedArguments,
  readStringOption,
} from '../../flags/command.ts'
import { readPlainInput } from '../../plain-value.ts'
import { defineCommand } from '../define-command.ts'
import { formatWarnings, isSealedChange, loadSealing, SEALING_FLAGS } from './seal-command.ts'

/** One byte more than the largest secret. A value that is too large then reaches the manager, which refuses it. */
const MAX_NEW_VALUE_STDIN_BYTES = 512_000
/** The name of the file that holds the new value for the `--with` command. */
const NEXT_VALUE_FILE_NAME = 'next'

interface FinishedSecretRotation extends RotationEnd {
  readonly secret: string
}

function readContinueOrBackFlag({ options }: ParsedArguments): 'back' | 'continue' | null {
  const [goesOn, goesBack] = [options['continue'] === true, options['back'] === true]
  if (goesOn && goesBack) throw new ClusterError('USAGE', 'give --continue or --back, not both')
  return goesOn ? 'continue' : goesBack ? 'back' : null
}

/**
 * Runs the operator's `--with` script. The script makes the secret's new value valid in the system that checks the
 * secret, such as a database.
 */
async function runScriptThatActivatesValue(value: Uint8Array, script: string): Promise<void> {
  const { runWithSecrets } = await import('@leastwise/runner/run-with-secrets')
  const { code, signal } = await runWithSecrets({ [NEXT_VALUE_FILE_NAME]: value }, ['/bin/sh', '-c', script])
  if (code === 0) return
  throw new ClusterError(
    'ROTATION_STOPPED',
    `the command that changes the secret at its source ended with ${signal ?? `exit code ${String(code)}`}; tasks go on with the former value. Run it again with --continue or --back`,
  )
}

async function* runSecretRotation(
  given: ParsedArguments,
  readInput: (maxBytes: number) => Promise<Uint8Array>,
  target: Parameters<ClientSideCall['parts']>[0],
): AsyncGenerator<FinishedSecretRotation | SecretRotation, void, void> {
  const [secret = ''] = given.positionals
  const [script, unfinished] = [readStringOption(given, 'with'), readContinueOrBackFlag(given)]
  if (script?.trim() === '')
    throw new ClusterError('USAGE', 'the command of --with is empty; see whether a variable is not set')
  if (script === undefined && unfinished === null)
    throw new ClusterError('USAGE', '--with is missing; give the command that brings the new value to its source')
  const manager = await target()
  const [{ rotateSecret, createSecretRotationCalls }, { createRemoteCaller }, { createId }] = await Promise.all([
    import('@leastwise/operator/rotate-secret'),
    import('@leastwise/operator/remote-caller'),
    import('@leastwise/tokens/id.ts'),
  ])
  let value: Uint8Array = new Uint8Array()
  const prepare: RotateSecretOptions['prepare'] = async () => {
    if (script === undefined)
      throw new ClusterError(
        'USAGE',
        'the new value is not at its source yet; give --with and the command that brings it there',
      )
    // The command reads the value only from a pipe or a file. At a terminal the command does not prompt, because a
    // random value is a better password than a typed one.
    const read = async () => (process.stdin.isTTY ? value : await readInput(MAX_NEW_VALUE_STDIN_BYTES))
    value = await (sealing === null ? readPlainInput(manager, { secret }, read) : read())
    if (value.length === 0) value = Buffer.from(createId(systemRandom))
    return {
      value,
      change: async () => {
        await runScriptThatActivatesValue(value, script)
      },
    }
  }
  const { signal } = new AbortController()
  const sealing = (await isSealedChange(given, secret)) ? await loadSealing(given, manager) : null
  const calls =
    (await sealing?.rotationCalls(secret)) ?? createSecretRotationCalls(secret, createRemoteCaller(manager, signal))
  try {
    // The progress carries the warnings, because they may explain why the rotation waits or stops.
    const steps = rotateSecret(calls, { prepare, unfinished, clock: systemClock, signal })
    let step = await steps.next()
    try {
      for (; step.done !== true; step = await steps.next()) yield { ...step.value, ...sealing?.takeWarnings() }
    } finally {
      await steps.return({ value: 'former', unconfirmed: [] })
    }
    yield { secret, ...step.value, ...sealing?.takeWarnings() }
  } finally {
    value.fill(0)
  }
}

function formatSecretRotationProgress({ step, isBack, waitsFor }: SecretRotation): string {
  const work =
    step === 'offered' ? 'get the new value beside the old one' : `take up the ${isBack ? 'former' : 'new'} value`
  const readers = waitsFor.some(({ isNode }) => isNode === true) ? 'task(s) or node(s)' : 'task(s)'
  return `${waitsFor.length} ${readers} have to ${work}\n`
}

function formatSecretRotationResult({ secret, value, unconfirmed }: FinishedSecretRotation): string {
  const doubt =
    unconfirmed.length === 0 ? '' : `These tasks have it and did not say that they use it: ${unconfirmed.join(', ')}\n`
  return `${secret} has its ${value} value, and the other one is erased\n${doubt}`
}

export const rotateCommand: OperatorCommand = defineCommand<
  { readonly secret: string },
  FinishedSecretRotation | SecretRotation | null
>(followSecretRotation, {
  name: 'secret rotate',
  usage: 'secret rotate NAME|ID --with COMMAND [--continue|--back] [< VALUE]',
  summary: 'change a secret at its source and in every task, while all of them work',
  positionals: 1,
  flags: [
    [
      '--with COMMAND',
      'finds the new value in $LEASTWISE_SECRETS_DIR/next, and makes it valid at the source beside the old one',
    ],
    ['--continue', 'go on with a rotation that has stopped, in its direction'],
    ['--back', 'give tasks the old value again after a rotation has stopped'],
    ...SEALING_FLAGS,
  ],
  isLocal: true,
  readsValue: true,
  ask: (_input, { given, readInput }) => ({ parts: (target) => runSecretRotation(given, readInput, target) }),
  show: (news) =>
    news === null ? '' : 'value' in news ? formatSecretRotationResult(news) : formatSecretRotationProgress(news),
  notice: (news) => (news === null ? null : formatWarnings(news)),
  to: () => 'stdout',
})

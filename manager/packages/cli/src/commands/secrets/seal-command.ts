import { ClusterError, createSecret } from '@leastwise/contract'
import { type OperatorCommand, type ParsedArguments, readStringOption } from '../../flags/command.ts'
import { listNamesSealedHere } from '../../plain-value.ts'
import type { openSealing, SentSecret } from '../../sealing.ts'
import { defineCommand } from '../define-command.ts'

/** The flags of each command that changes a sealed secret. */
export const SEALING_FLAGS = [
  ['--trust DIR', 'for a sealed secret: the directory of trust init; $LEASTWISE_TRUST unless given'],
  ['--zone ZONE', 'for a sealed secret: its zone; needed if the directory has several'],
  ['--passphrase-file FILE', 'for a sealed secret: what the keys in DIR/keys are encrypted with'],
] as const

/** Whether a command that also changes plain secrets is about a sealed one. */
export const isSealedChange = async (given: ParsedArguments, name: string): Promise<boolean> =>
  ['trust', 'zone', 'passphrase-file'].some((flag) => readStringOption(given, flag) !== undefined) ||
  (await listNamesSealedHere()).includes(name.toLowerCase())

/** Like `openSealing`. Its module is loaded on demand, because it loads the publisher. */
export const loadSealing: typeof openSealing = async (...given) =>
  await (await import('../../sealing.ts')).openSealing(...given)

export const formatWarnings = ({ warnings }: object & Pick<SentSecret, 'warnings'>): string | null =>
  warnings === undefined ? null : `warning: ${warnings.join('; ')}`

export const sealCommand: OperatorCommand = {
  ...defineCommand<object, SentSecret>(
    { path: createSecret.path, form: 'call', needs: createSecret.needs, method: createSecret.method, fields: {} },
    {
      name: 'secret seal',
      usage: 'secret seal [NAME] [--trust DIR] [--zone ZONE] [--replace] [--again | < VALUE]',
      summary: 'create or change a secret that managers cannot read; its value is standard input, byte for byte',
      positionals: 1,
      flags: [
        ...SEALING_FLAGS,
        ['--again', 'send the signed values in DIR/sealed to the manager, as after a restore or trust reader rm'],
        ['--replace', 'take the place of a secret with the same name that is not sealed for this zone'],
      ],
      isLocal: true,
      readsValue: true,
      ask: (_input, { given, readInput }) => {
        const isAgain = given.options['again'] === true
        if (!isAgain && given.positionals.length === 0)
          throw new ClusterError('USAGE', 'the name is missing; give the name of the secret, or --again')
        return {
          parts: async function* (target) {
            const sealing = await loadSealing(given, await target())
            const [name] = given.positionals
            if (isAgain) yield* sealing.sendAgain(name)
            else yield await sealing.seal(name ?? '', readInput)
          },
        }
      },
      show: ({ id, name, valueVersion }) => `${id}  ${name}  version ${valueVersion}  sealed`,
      notice: formatWarnings,
    },
  ),
  hasOptionalArgument: true,
}

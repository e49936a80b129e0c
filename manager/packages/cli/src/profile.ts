import type { Role } from '@leastwise/tokens/internal'

/** The names under which the command-line program is installed. */
export type CommandName = 'leastwise' | 'leastwise-orchestrator'

/** The defaults and output formats that depend on the name under which the program is called. */
export interface CommandProfile {
  /** The program name that messages use when they suggest a command. */
  readonly command: CommandName
  /**
   * If true, a missing flag gets the `preset` value of its field, such as a lifetime of one hour for a token. Otherwise
   * the manager's default applies.
   */
  readonly hasPresets: boolean
  /** A new cluster prints a join token that never expires for each of these roles. */
  readonly foundingTokens: readonly Role[]
  /** If true, a key file that every user can read is refused. If false, such a file only causes a warning. */
  readonly refusesOpenKeyFiles: boolean
  /**
   * If true, a directory or key file is refused if its permissions are too open. If false, the command restricts the
   * permissions or prints a warning.
   */
  readonly hasStrictFileRules: boolean
  /** If true, a command retries while the manager is starting. */
  readonly waitsForStart: boolean
  /** If true, options may come before the command's name. */
  readonly takesOptionsFirst: boolean
  /** The output keeps the columns, raw numbers and events of the first release, because scripts read them. */
  readonly isForScripts: boolean
  /** The output suggests next steps, and errors name a mistyped command or address. */
  readonly givesHints: boolean
  /**
   * If true, the help explains each command and its flags, and the `version` command exists. If false, the help is one
   * page.
   */
  readonly hasFullHelp: boolean
}

/** The profile for each program name. `leastwise-orchestrator` behaves as it did in the first release. */
export const COMMAND_PROFILES: Readonly<Record<CommandName, CommandProfile>> = {
  leastwise: {
    command: 'leastwise',
    hasPresets: true,
    foundingTokens: [],
    refusesOpenKeyFiles: true,
    hasStrictFileRules: false,
    waitsForStart: true,
    takesOptionsFirst: true,
    isForScripts: false,
    givesHints: true,
    hasFullHelp: true,
  },
  'leastwise-orchestrator': {
    command: 'leastwise-orchestrator',
    hasPresets: false,
    foundingTokens: ['worker', 'manager'],
    refusesOpenKeyFiles: false,
    hasStrictFileRules: true,
    waitsForStart: false,
    takesOptionsFirst: false,
    isForScripts: true,
    givesHints: false,
    hasFullHelp: false,
  },
}

import type { OperatorCommand } from '../flags/command.ts'
import { auditCommand } from './audit-command.ts'
import { backupCommands } from './backup-commands.ts'
import { clusterCommands } from './cluster-commands.ts'
import { eventCommands } from './event-commands.ts'
import { identityGrantCommands } from './identity-commands.ts'
import { joinRuleCommands } from './join-rule-commands.ts'
import { nodeCommands } from './node-commands.ts'
import { oidcCommands } from './oidc-commands.ts'
import { identityCommands } from './operator-commands.ts'
import { overviewCommand } from './overview-command.ts'
import { reachCommands } from './reach-commands.ts'
import { receiptsCommand } from './receipt-commands.ts'
import { recoveryCommands } from './recovery-commands.ts'
import { rootCommands } from './root-commands.ts'
import { rotateCommand } from './rotate-command.ts'
import { sealCommand } from './seal-command.ts'
import { secretCommands } from './secret-commands.ts'
import { serviceCommands } from './service-commands.ts'
import { taskCommands } from './task-commands.ts'
import { tokenCommands } from './token-commands.ts'

/** The commands that an operator can send to a manager, in the order in which help lists them. */
export const OPERATOR_COMMANDS: readonly OperatorCommand[] = [
  overviewCommand,
  ...clusterCommands,
  ...eventCommands,
  auditCommand,
  ...backupCommands,
  ...tokenCommands,
  ...joinRuleCommands,
  ...nodeCommands,
  ...identityCommands,
  ...rootCommands,
  ...identityGrantCommands,
  ...oidcCommands,
  ...recoveryCommands,
  ...secretCommands,
  sealCommand,
  rotateCommand,
  receiptsCommand,
  ...reachCommands,
  ...taskCommands,
  ...serviceCommands,
]

import { formatCount, formatNumber } from '../html/format.ts'
import { renderList } from '../html/list.ts'
import { html, type Markup } from '../html/markup.ts'
import { badge, chips, command, detail, formatLabels, identifier, NOTHING, panel, relativeTime } from '../html/parts.ts'
import type { JoinRule, Token } from '../ports.ts'
import type { View, ViewContext } from '../view.ts'

/** Whether a token can still let a machine in. */
export const isLive = ({ state }: Token): boolean => state === 'live'

const renderMaker = ({ createdBy }: JoinRule | Token): Markup | false =>
  createdBy !== undefined && detail(`made by ${createdBy}`)

const renderTokens = (context: ViewContext, tokens: readonly Token[]): Markup =>
  renderList(context, {
    noun: 'tokens',
    isMain: true,
    items: tokens,
    columns: {
      'Token id': (token) => [identifier(token.id), renderMaker(token)],
      Role: ({ role }) => badge(role, role === 'manager' ? 'warning' : 'plain'),
      Zone: ({ zone }) => zone ?? NOTHING,
      Labels: ({ labels }) => chips(formatLabels(labels)),
      'Uses left': ({ uses, maxUses }) =>
        maxUses === null ? badge('unlimited', 'warning') : formatNumber(maxUses - uses),
      Expires: ({ expiresAt }) =>
        expiresAt === null ? badge('never', 'warning') : relativeTime(expiresAt, context.now),
      'To revoke it': ({ id }) => command`token revoke ${id}`,
    },
    textsOf: ({ role, zone, labels }) => [role, zone, ...formatLabels(labels)],
    idsOf: ({ id }) => [id],
    empty: ['No token can let a machine in. To create one:', command`token create worker`],
  })

const renderJoinRules = (context: ViewContext, rules: readonly JoinRule[]): Markup =>
  renderList(context, {
    noun: 'join rules',
    items: rules,
    columns: {
      Rule: (rule) => [html`<b>${rule.name}</b>`, detail(rule.issuer), renderMaker(rule), rule.warnings?.map(detail)],
      Claims: ({ claims }) => chips(formatLabels(claims)),
      Zone: ({ zone }) => zone ?? NOTHING,
      Labels: ({ labels }) => chips(formatLabels(labels)),
      // A full rule stays in the list, because it admits a machine again when one of its nodes leaves.
      Nodes: ({ nodes, maxNodes, operator, publishOnly, readOnly }) =>
        operator
          ? `none; it admits ${readOnly === true ? `${publishOnly === true ? 'publish' : 'read'}-only ` : ''}operators`
          : [`${formatNumber(nodes)} of ${formatNumber(maxNodes)}`, nodes >= maxNodes && [' ', badge('full')]],
      'To remove it with its nodes': ({ name }) => command`join-rule rm ${name}`,
    },
    textsOf: ({ name, issuer, zone, claims, labels }) => [
      name,
      issuer,
      zone,
      ...[claims, labels].flatMap(formatLabels),
    ],
    empty: 'There are no join rules.',
  })

export async function showTokens(context: ViewContext): Promise<View> {
  const [all, rules] = await Promise.all([context.manager.tokens.list(), context.manager.joinRules.list()])
  const tokens = all.filter(isLive)
  return {
    title: 'Joining',
    summary: `${formatCount(tokens.length, 'token')} and ${formatCount(rules.length, 'join rule')} can let a machine in.`,
    content: [panel(renderTokens(context, tokens), 'Tokens'), panel(renderJoinRules(context, rules), 'Join rules')],
  }
}

// One small application, written in the styles of many programmers. `expectedAfter` says what its events mean.

import { createRequire } from 'node:module'
import { produce } from 'immer'

export type RoleName = 'banned' | 'member'
export type ForumEvent =
  | { readonly type: 'role-set'; readonly user: string; readonly role: RoleName }
  | { readonly type: 'posted'; readonly user: string; readonly text: string }
  | { readonly type: 'visited' }
  | { readonly type: 'posts-cleared' }
  | { readonly type: 'reset' }

export interface Forum {
  posts: string[]
  roles: Record<string, { readonly name: RoleName }>
  visits: number
}

export const emptyForum = (): Forum => ({ posts: [], roles: {}, visits: 0 })

/** The plain fold. It keeps no object of an earlier state, and none of its own. */
export function expectedAfter(before: Forum, event: ForumEvent): Forum {
  const forum = structuredClone(before)
  if (event.type === 'role-set') forum.roles[event.user] = { name: event.role }
  if (event.type === 'posted' && forum.roles[event.user]?.name !== 'banned') forum.posts.push(event.text)
  if (event.type === 'visited') forum.visits += 1
  if (event.type === 'posts-cleared') forum.posts = []
  return event.type === 'reset' ? emptyForum() : forum
}

type Change = (forum: Forum) => void
interface Action {
  readonly type: 'forum/changed'
  readonly payload: Change
}
interface Toolkit {
  readonly createSlice: (options: object) => { readonly reducer: (forum: Forum, action: Action) => Forum }
}

// The declarations of Redux Toolkit do not compile with `exactOptionalPropertyTypes`.
const require = createRequire(import.meta.url)
const { createSlice } = require('@reduxjs/toolkit') as Toolkit
const slice = createSlice({
  name: 'forum',
  initialState: emptyForum,
  reducers: { changed: (draft: Forum, { payload: change }: Action) => change(draft) },
})

/** The ways to make a change. */
export const UPDATES = {
  'in place': (forum: Forum, change: Change): Forum => {
    change(forum)
    return forum
  },
  spread: (forum: Forum, change: Change): Forum => {
    const next = { ...forum, posts: [...forum.posts], roles: { ...forum.roles } }
    change(next)
    return next
  },
  Immer: (forum: Forum, change: Change): Forum => produce(forum, change),
  'Redux Toolkit': (forum: Forum, change: Change): Forum =>
    slice.reducer(forum, { type: 'forum/changed', payload: change }),
}

interface ResetParts {
  readonly forum: Forum
  readonly initial: Forum
  readonly thisInitial: Forum
  readonly constant: Forum
}

/** The ways to reset the whole state. */
export const RESETS = {
  'structuredClone(initial)': ({ initial }: ResetParts): Forum => structuredClone(initial),
  initial: ({ initial }: ResetParts): Forum => initial,
  'this.initial': ({ thisInitial }: ResetParts): Forum => thisInitial,
  '{ ...initial }': ({ initial }: ResetParts): Forum => ({ ...initial }),
  'Object.assign(state, initial)': ({ forum, initial }: ResetParts): Forum => Object.assign(forum, initial),
  'another constant': ({ constant }: ResetParts): Forum => constant,
}

export interface Style {
  /** How each kind of event makes its change. */
  readonly updates: Readonly<Record<Exclude<ForumEvent['type'], 'reset'>, keyof typeof UPDATES>>
  readonly reset: keyof typeof RESETS
  /** Whether the posts are cleared with `initial.posts`, and not with a new list. */
  readonly reusesInitialPosts: boolean
  /** Whether the roles are constants of the program, which it compares with `===`. */
  readonly hasConstantRoles: boolean
  /** Whether the program skips each stored event on which `evolve` fails. */
  readonly recovers: boolean
}

export interface ForumDecider {
  readonly initial: Forum
  readonly evolve: (forum: Forum, event: ForumEvent) => Forum
  readonly recover?: (forum: Forum) => Forum
}

/** Each call stands for a new process, and so has constants of its own. */
export function createDecider(style: Style): ForumDecider {
  const initial = emptyForum()
  const constant = emptyForum()
  const roles = { banned: { name: 'banned' }, member: { name: 'member' } } as const

  function isBanned(forum: Forum, user: string): boolean {
    return style.hasConstantRoles ? forum.roles[user] === roles.banned : forum.roles[user]?.name === 'banned'
  }

  return {
    initial,
    ...(style.recovers && { recover: (forum: Forum) => forum }),
    evolve(forum, event) {
      if (event.type === 'reset') return RESETS[style.reset]({ forum, initial, thisInitial: this.initial, constant })
      if (event.type === 'posted' && isBanned(forum, event.user)) return forum
      return UPDATES[style.updates[event.type]](forum, (next) => {
        if (event.type === 'role-set')
          next.roles[event.user] = style.hasConstantRoles ? roles[event.role] : { name: event.role }
        if (event.type === 'posted') next.posts.push(event.text)
        if (event.type === 'visited') next.visits += 1
        if (event.type === 'posts-cleared') next.posts = style.reusesInitialPosts ? initial.posts : []
      })
    },
  }
}

// The overview's guide for a cluster without keys, and the bar that continues it on a step's result.

import { hasRole } from '../auth/gate.ts'
import type { Session } from '../auth/session.ts'
import type { Step } from '../model/guide.ts'
import { type GuideModel, guideModel, type StepState } from '../model/guide-steps.ts'
import { SAMPLE_PREFIX, SAMPLE_TTL_MINUTES } from '../model/sample-keys.ts'
import { SAMPLE_REQUESTS_PER_SECOND, type SampleRun } from '../model/sample-traffic.ts'
import type { PageContext } from '../page.ts'
import { Offer } from '../views/offer.tsx'
import { plural } from './format.ts'
import { type Html, visible } from './html.ts'
import { Csrf } from './layout.tsx'

export const GUIDE_PATH = '/guide'
const FORM_ID = 'guide-form'

type Words = Readonly<Record<'title' | 'text' | 'button' | 'link' | 'result', string>>

const WORDS: Readonly<Record<Step, Words>> = {
  write: {
    title: 'Watch a write be decided',
    text: 'Write one key, and replay how a majority of replicas agreed on it.',
    button: 'Write a key',
    link: 'See the replay',
    result:
      'This is your write. The leader sent it to the replicas, and it was decided once a majority had it on disk.',
  },
  traffic: {
    title: 'Put it to work',
    text: `Send ${SAMPLE_REQUESTS_PER_SECOND} reads and writes a second, for two minutes.`,
    button: 'Run sample traffic',
    link: '',
    result: '',
  },
  group: {
    title: 'Watch shards move',
    text: 'The cluster starts a new group of replicas, which takes its share of the keys.',
    button: 'Add a group',
    link: 'See the moves',
    result:
      'The new group takes its share of the shards while the cluster serves. Open a handoff to replay it.',
  },
  leader: {
    title: 'Replay an election',
    text: 'A leader steps down, and another replica wins the promises of a majority.',
    button: 'Change a leader',
    link: 'See the election',
    result: 'This is the election that you caused. A failed leader is replaced in the same way.',
  },
}

/**
 * The form to which the guide's buttons belong. It holds the session's secret, so it stays outside
 * the live parts, which viewers share.
 */
export function GuideForm({ session }: { readonly session: Session }) {
  return (
    <form id={FORM_ID} method="post" action={GUIDE_PATH}>
      <Csrf session={session} />
    </form>
  )
}

type GuideProps = { readonly guide: GuideModel; readonly session: Session }

export function GuidePanel({ guide, session }: GuideProps) {
  const next = nextOf(guide.steps)
  return (
    <section class="panel guide" aria-labelledby="guide-title">
      <h2 id="guide-title">
        Shardglass is a sharded key/value store, replicated by Paxos, in which you can replay every
        decision.
      </h2>
      <ol>
        {guide.steps.map(state => (
          <li class={state.result === null ? (state === next ? 'is-next' : '') : 'is-done'}>
            <h3>
              {WORDS[state.step].title}
              {state.result !== null && <span class="unseen"> (done)</span>}
            </h3>
            <p>{visible(textOf(state, guide))}</p>
            <Controls guide={guide} session={session} state={state} isNext={state === next} />
          </li>
        ))}
      </ol>
      <p class="dim">
        {hasRole(session, 'admin') ? '' : 'Log in with an admin token to take these steps. '}
        Sample keys begin with <code>{SAMPLE_PREFIX}</code>
        {` and expire after ${SAMPLE_TTL_MINUTES} minutes. This guide goes once the cluster has keys of yours.`}
      </p>
    </section>
  )
}

function nextOf(steps: readonly StepState[]): StepState | undefined {
  return steps.find(({ result, obstacle }) => result === null && obstacle === null)
}

function textOf({ step, obstacle, result }: StepState, { spare, traffic }: GuideModel): string {
  if (step === 'group' && result !== null)
    return 'A group was added, and takes its share of the keys.'
  if (obstacle !== null) return obstacle
  if (step === 'traffic' && result !== null && traffic !== null) return runText(traffic)
  if (step === 'group' && spare !== null)
    return `Group ${spare} runs as a spare. Let it join, and it takes its share of the keys.`
  return WORDS[step].text
}

function runText({ requests, secondsLeft, problem }: SampleRun): string {
  const sent = plural(requests, 'request')
  if (secondsLeft !== null) return `Running, with ${secondsLeft}\u00a0s to go. It has sent ${sent}.`
  return problem === null ? `The run has ended after ${sent}.` : `Stopped after ${sent}. ${problem}`
}

function Controls(props: GuideProps & { readonly state: StepState; readonly isNext: boolean }) {
  const { guide, session, state, isNext } = props
  const { step, obstacle, result } = state
  const { button, link } = WORDS[step]
  const isRunning = step === 'traffic' && typeof guide.traffic?.secondsLeft === 'number'
  const isOffered = obstacle === null && !(step === 'group' && result !== null)
  return (
    <div class="buttons">
      {hasRole(session, 'admin') && (isRunning || isOffered) && (
        <StepButton op={isRunning ? 'stop' : step} isPrimary={isNext}>
          {isRunning ? 'Stop the traffic' : button}
        </StepButton>
      )}
      {result !== null && link !== '' && (
        <Offer>
          <a href={result}>{link}</a>
        </Offer>
      )}
    </div>
  )
}

function StepButton(props: {
  readonly op: Step | 'stop'
  readonly isPrimary: boolean
  readonly children: string
}) {
  const { op, isPrimary, children } = props
  return (
    <button
      id={`guide-${op}`}
      class={isPrimary ? 'primary' : undefined}
      type="submit"
      form={FORM_ID}
      name="op"
      value={op}
    >
      {children}
    </button>
  )
}

/** The bar above the page at `path`, if that page shows the result of a step. */
export function guideBar({ services, session }: PageContext, path: string): Html {
  const isHere = (result: string | null) => path !== '/' && result?.split('?')[0] === path
  if (!hasRole(session, 'admin') || ![...services.guide.results.values()].some(isHere)) return null
  const { steps } = guideModel(services)
  const index = steps.findIndex(({ result }) => isHere(result))
  const next = nextOf(steps.slice(index + 1))
  const step = steps[index]?.step ?? 'write'
  return (
    <aside class="panel guide-bar" aria-label="Guide">
      <p>
        <b>{`Step ${index + 1} of ${steps.length}.`}</b> {WORDS[step].result}
      </p>
      <div class="buttons">
        {next && (
          <StepButton op={next.step} isPrimary>
            {`Next: ${WORDS[next.step].button.toLowerCase()}`}
          </StepButton>
        )}
        <a class="button" href="/">
          Back to the overview
        </a>
      </div>
      <GuideForm session={session} />
    </aside>
  )
}

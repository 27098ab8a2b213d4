// The balancer: its state with the reason, its recent steps, and its switch.

import type { Child } from 'hono/jsx'
import { type BalancerReport, balancerOf } from '../../ops/cluster-state/balancer.ts'
import { periodText } from '../../server/base/duration.ts'
import type { FleetReader } from '../model/fleet-reader.ts'
import { sentence } from '../model/machines.ts'
import { FleetForm } from './fleet-forms.tsx'
import { ago } from './format.ts'
import { visible } from './html.ts'
import { Empty, Panel, Time } from './layout.tsx'
import { Offer } from './offer.tsx'
import { SPACE_ID } from './space-panel.tsx'

const STEPS_SHOWN = 10

const STATES: Readonly<Record<BalancerReport['state'], readonly [text: string, tone: string]>> = {
  off: ['Off: it only plans', 'dim'],
  resting: ['On, at rest', 'ok'],
  waiting: ['On, waiting', 'ok'],
  running: ['On, at work', 'ok'],
  blocked: ['On, blocked', 'warn'],
}

type Fleet = Pick<FleetReader, 'view' | 'at' | 'error'>

/** Null until the shardmasters have responded. */
export function balancerIn({ view }: Fleet): BalancerReport | null {
  return view && balancerOf(view, STEPS_SHOWN)
}

/** `children` is the live `BalancerState`. The switch stays outside it, since viewers share parts. */
export function BalancerPanel(props: { readonly fleet: Fleet; readonly children?: Child }) {
  const balancer = balancerIn(props.fleet)
  return (
    <Panel title="Balancer" note="evens out the groups, and frees disk space" class="upkeep">
      <div class="upkeep-row">
        {props.children}
        {balancer !== null && (
          <FleetForm
            op="balancer"
            button={balancer.isOn ? 'Turn off' : 'Turn on'}
            fields={{ to: balancer.isOn ? 'off' : 'on' }}
          />
        )}
      </div>
      {balancer?.isOn && (
        <Offer>
          <Hold holdMs={balancer.holdMs} />
        </Offer>
      )}
    </Panel>
  )
}

export function BalancerState({ fleet, nowMs }: { readonly fleet: Fleet; readonly nowMs: number }) {
  const balancer = balancerIn(fleet)
  if (balancer === null) return <Empty>No shardmaster has responded.</Empty>
  const [text, tone] = STATES[balancer.state]
  const skew = skewText(balancer)
  return (
    <>
      {fleet.error !== null && (
        <p class="warn">{`The shardmasters do not respond. This is their view of ${ago(fleet.at, nowMs)}.`}</p>
      )}
      <p>
        <b class={tone}>{`${text}.`}</b> {visible(sentence(balancer.reason))}
      </p>
      {skew !== null && <p class="dim">{skew}</p>}
      {balancer.reclaimableBytes > 0 && (
        <p class="dim">
          Some stores are worth a <a href={`/nodes#${SPACE_ID}`}>defragmentation</a>.
        </p>
      )}
      {balancer.history.length > 0 && <Steps {...balancer} nowMs={nowMs} />}
    </>
  )
}

function skewText({ bytesSkew, loadSkew }: BalancerReport): string | null {
  const skew = (share: number, what: string) =>
    share > 0 ? `a group is ${Math.round(100 * share)} % from an even share of the ${what}` : []
  const found = [skew(bytesSkew, 'data'), skew(loadSkew, 'requests')].flat()
  return found.length === 0 ? null : sentence(found.join('; '))
}

function Steps({ history, nowMs }: BalancerReport & { readonly nowMs: number }) {
  return (
    <details>
      <summary>Recent steps</summary>
      <ul class="events">
        {history.map(({ at, op, actor, reason }) => (
          <li>
            <Time ms={at} text={ago(at, nowMs)} />{' '}
            {visible(sentence(reason) + (op === 'balancer' ? ` By ${actor}.` : ''))}
          </li>
        ))}
      </ul>
      <a href="/timeline?from=7d&kind=machine">Earlier steps, on the timeline</a>
    </details>
  )
}

function Hold({ holdMs }: { readonly holdMs: number }) {
  return (
    <details>
      <summary>{`A shard that you move stays there for ${periodText(holdMs)}`}</summary>
      <FleetForm op="balancer" button="Change" fields={{ to: 'on' }}>
        <label>
          New time, such as 6h; at most 7d
          <input name="for" required size={8} />
        </label>
      </FleetForm>
    </details>
  )
}

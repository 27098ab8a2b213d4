// The login form, and the page for a rejected request.

import { FormId } from '../views/layout.tsx'
import type { SignIn } from './oidc/sign-in.ts'

export function LoginForm({
  problem,
  to,
  offer,
}: {
  readonly problem: string | null
  readonly to: string
  readonly offer: SignIn['offer'] | null
}) {
  const canSignIn = offer !== null && 'url' in offer
  return (
    <div class="login">
      <h1>Shardglass</h1>
      {problem === null ? null : (
        <p class="problem" role="alert">
          {problem}
        </p>
      )}
      {offer !== null && 'problem' in offer && offer.problem !== problem ? (
        <p class="problem">{offer.problem}</p>
      ) : null}
      {canSignIn ? (
        <p>
          <a class="button primary" href={`${offer.url}?to=${encodeURIComponent(to)}`}>
            Sign in at {offer.provider}
          </a>
        </p>
      ) : null}
      <p>
        {canSignIn ? 'Or log' : 'Log'} in with a cluster token. The dashboard makes its requests
        with that token.
      </p>
      <form method="post" action="/login">
        <FormId />
        <input type="hidden" name="to" value={to} />
        <input type="text" name="username" value="token" autocomplete="username" hidden />
        <label>
          Token
          <input
            type="password"
            name="token"
            autocomplete="current-password"
            required
            autofocus={!canSignIn}
          />
        </label>
        <button class={canSignIn ? undefined : 'primary'} type="submit">
          Log in
        </button>
      </form>
      <p class="dim">
        A cluster's first token is in the file <code>admin.token</code>. For a local cluster that is{' '}
        <code>data/admin.token</code>, and <code>npm start</code> prints a one-time login link.
      </p>
    </div>
  )
}

export function Refused({ text }: { readonly text: string }) {
  return (
    <div class="refused">
      <h1>Request failed</h1>
      <p role="alert">{text}</p>
      <p>
        <a href="/">Back to the home page</a>
      </p>
    </div>
  )
}

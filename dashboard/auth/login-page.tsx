// The login form, and the page for a rejected request.

import { FormId } from '../views/layout.tsx'

export function LoginForm({
  problem,
  to,
}: {
  readonly problem: string | null
  readonly to: string
}) {
  return (
    <div class="login">
      <h1>Shardglass</h1>
      <p>Log in with a cluster token. The dashboard makes its requests with that token.</p>
      {problem === null ? null : (
        <p class="problem" role="alert">
          {problem}
        </p>
      )}
      <form method="post" action="/login">
        <FormId />
        <input type="hidden" name="to" value={to} />
        <input type="text" name="username" value="token" autocomplete="username" hidden />
        <label>
          Token
          <input type="password" name="token" autocomplete="current-password" required autofocus />
        </label>
        <button class="primary" type="submit">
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

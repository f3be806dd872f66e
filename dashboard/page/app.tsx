import { render } from 'preact';
import { useEffect, useLayoutEffect, useRef, useState } from 'preact/hooks';
import { LOGOUT_PATH } from '../protocol.ts';
import { type Live, LiveProvider, useConnectedLive } from './live/live.ts';
import { Command } from './parts/notices.tsx';
import { isAdmin, limitWord, rightsText } from './state/abilities.ts';
import { hrefOf, parseRoute, type Route } from './state/route.ts';
import { MapView } from './views/map.tsx';

const MENU = [
  ['', 'Map'],
  ['services', 'Services'],
  ['nodes', 'Nodes'],
  ['stacks', 'Stacks'],
  ['files', 'Secrets'],
  ['volumes', 'Volumes'],
  ['certificates', 'Certificates'],
  ['networks', 'Networks'],
  ['events', 'Events'],
] as const;

const ADMIN_MENU = [
  ...MENU,
  ['backups', 'Backups'],
  ['users', 'Users'],
  ['tokens', 'Tokens'],
  ['audit', 'Audit log'],
] as const;

/** Loads all views except the map, after the map is visible. */
const fetchViews = () => import('./views/all-views.tsx');

function View({ route }: { readonly route: Route }) {
  const [views, setViews] = useState<Awaited<ReturnType<typeof fetchViews>>>();
  const [isOutdated, setOutdated] = useState(false);
  const isMap = !ADMIN_MENU.some(([view]) => view !== '' && view === route.view) && route.view !== 'tasks';
  useEffect(() => {
    fetchViews().then(setViews, () => setOutdated(true));
  }, []);
  if (isMap) return <MapView />;
  if (views !== undefined) return views.viewOf(route);
  // After a manager upgrade, the script files that this page refers to no longer exist.
  return isOutdated ? (
    <p class="warning">This page is out of date: reload it.</p>
  ) : (
    <p class="faint">Loading …</p>
  );
}

function ConnectionStatus({ live: { status, connection, isCutOff } }: { readonly live: Live }) {
  if (status.kind === 'ended') {
    return (
      <div class="standing" role="alert">
        <p>
          Your session has ended. <a href="/">Log in again</a>, or get a new link:
        </p>
        <Command line="skep dashboard" />
      </div>
    );
  }
  if (status.kind === 'live' && isCutOff) {
    return (
      <div class="standing" role="alert">
        <p>
          This manager cannot reach a leader, so this page may be out of date, and nothing can be changed from
          it. Bring back the other managers, or open the dashboard of another one.
        </p>
      </div>
    );
  }
  if (status.kind !== 'lost') return null;
  return (
    <div class="standing" role="alert">
      <p>The connection to the manager is lost, so this page may be out of date. Reconnecting …</p>
      <button type="button" onClick={() => connection.retry()}>
        Try now
      </button>
    </div>
  );
}

function useRoute(): Route {
  const [hash, setHash] = useState(location.hash);
  useEffect(() => {
    const follow = () => setHash(location.hash);
    addEventListener('hashchange', follow);
    return () => removeEventListener('hashchange', follow);
  }, []);
  return parseRoute(hash);
}

function Header({ live, current }: { readonly live: Live; readonly current: string }) {
  const { hello, visitor } = live;
  const limit = limitWord(visitor);
  return (
    <header class="top">
      <a class="brand" href="#/" title="Map">
        Skep
      </a>
      <nav aria-label="Views">
        {(isAdmin(visitor) ? ADMIN_MENU : MENU).map(([view, title]) => (
          <a key={view} href={hrefOf(view)} aria-current={view === current ? 'page' : undefined}>
            {title}
          </a>
        ))}
      </nav>
      {hello !== undefined && (
        <form class="who" method="post" action={LOGOUT_PATH}>
          <span title={`Skep ${hello.version}`}>
            {[hello.user, `cluster ${hello.cluster}`].filter(Boolean).join(' · ')}
          </span>
          {limit !== '' && (
            <span class="badge" title={rightsText(visitor)}>
              {limit}
            </span>
          )}
          <button type="submit" class="quiet" title="End this session of the dashboard">
            Log out
          </button>
        </form>
      )}
    </header>
  );
}

function Page() {
  const live = useConnectedLive();
  const route = useRoute();
  const main = useRef<HTMLElement>(null);
  const isFirst = useRef(true);
  useLayoutEffect(() => {
    const name = ADMIN_MENU.find(([view]) => view === route.view)?.[1] ?? '';
    document.title = [route.subject || name, 'Skep'].filter(Boolean).join(' – ');
    // Moves the focus of keyboards and screen readers to the new view.
    if (!isFirst.current) main.current?.focus({ preventScroll: true });
    isFirst.current = false;
    // On small screens, the current item of the menu may be out of sight.
    document.querySelector('.top [aria-current]')?.scrollIntoView({ block: 'nearest', inline: 'nearest' });
    scrollTo(0, 0);
  }, [route.view, route.subject]);
  if (live === undefined) return null;
  const current = route.view === 'tasks' ? 'services' : route.view;
  return (
    <LiveProvider value={live}>
      <button type="button" class="skip" onClick={() => main.current?.focus()}>
        Skip to content
      </button>
      <Header live={live} current={current} />
      <ConnectionStatus live={live} />
      <main id="main" ref={main} tabIndex={-1}>
        {live.isLoaded ? <View route={route} /> : <p class="faint">Asking the manager …</p>}
      </main>
    </LiveProvider>
  );
}

const root = document.getElementById('page');
if (root !== null) render(<Page />, root);

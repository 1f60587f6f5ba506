/** Builds the repository's Markdown files into a searchable site (`npm run docs:site`), with README.md as the home page. */
import { existsSync, readFileSync } from 'node:fs';
import { dirname, join } from 'node:path';
import { fileURLToPath } from 'node:url';

const root = join(dirname(fileURLToPath(import.meta.url)), '../..');

/** Returns the sidebar entry for a page in docs/, labeled with the page's title. */
const page = (name) => ({
  text: /^# (.*)$/m.exec(readFileSync(join(root, 'docs', `${name}.md`), 'utf8'))[1].split(':')[0],
  link: `/docs/${name}`,
});

/** Renders links to source files and directories as plain text, because the site does not contain them. */
function linksToPagesOnly(markdown) {
  const render = markdown.renderer.rules.link_open;
  markdown.renderer.rules.link_open = (tokens, i, options, env, self) => {
    const href = tokens[i].attrGet('href') ?? '';
    const isFile = !/^[a-z]+:|^#|\.md(#|$)/.test(href) && existsSync(join(dirname(env.path), href));
    if (isFile) tokens[i].attrs = [];
    return isFile ? self.renderToken(tokens, i, options) : render(tokens, i, options, env, self);
  };
}

/** Generates the same heading anchors as GitHub, so that links work in both places. */
const slugify = (title) =>
  title
    .toLowerCase()
    .replace(/[^\p{L}\p{N}\s_-]/gu, '')
    .replaceAll(' ', '-');

const section = (text, names) => ({ text, items: names.map(page) });
const inDirectory = (directory, names) => names.map((name) => `${directory}/${name}`);

export default {
  title: 'lumesh',
  srcDir: '..',
  srcExclude: ['**/node_modules/**', 'bench/*.template.md', '.github/**', 'dist/**', 'site/**', 'test/**', '.tap/**'],
  rewrites: { 'README.md': 'index.md' },
  outDir: '../site',
  cacheDir: '../node_modules/.cache/vitepress',
  cleanUrls: false,
  head: [['style', {}, readFileSync(join(root, 'docs/.vitepress/style.css'), 'utf8')]],
  markdown: { config: linksToPagesOnly, anchor: { slugify } },
  themeConfig: {
    search: { provider: 'local' },
    outline: [2, 3],
    sidebar: [
      section('From installation to production', [
        'installation',
        'concepts',
        'guides/backend',
        'guides/notifications',
        'guides/offline-inbox',
        'guides/first-script',
        'production',
        'proxies',
        'security',
        'failures',
      ]),
      section(
        'Guides',
        inDirectory('guides', [
          'chat',
          'mobile',
          'background-jobs',
          'resumable-answers',
          'live-state',
          'live-rooms',
          'auction',
          'tenants',
          'kafka',
          'other-languages',
          'grpc',
          'html',
        ]),
      ),
      section('Features', [
        'clients',
        'sse',
        'latest-only',
        'authentication',
        'history',
        'durability',
        'consumers',
        'webhooks',
        'outbox',
        'presence',
        'maps',
        'scripting',
        'testing-scripts',
        'library',
      ]),
      section('Running in production', [
        'deployment',
        'kubernetes',
        'clustering',
        'api-proxies',
        'rotation',
        'monitoring',
        'sizing',
        'upgrading',
        'upgrade-notes',
        'troubleshooting',
        'backups',
        'storage-recovery',
        'export',
      ]),
      {
        text: 'Reference',
        items: [
          ...inDirectory('reference', [
            'api',
            'lumesh-client',
            'lua',
            'configuration',
            'cli',
            'metrics',
            'limits',
            'process-limits',
            'errors',
            'interfaces',
            'proxy-details',
            'failover',
            'glossary',
          ]).map(page),
          { text: 'Library types', link: '/types/index.html', target: '_self' },
        ],
      },
      section(
        'Compatibility',
        inDirectory('compatibility', ['centrifugo', 'pusher', 'redis', 'durable-streams', 'connmix', 'api-v1']),
      ),
      section('Evaluating lumesh', ['guarantees', 'stability', 'comparison', 'performance']),
      {
        text: 'Project',
        items: [
          { text: 'Contributing', link: '/CONTRIBUTING' },
          page('internals/README'),
          { text: 'Changelog', link: '/CHANGELOG' },
        ],
      },
    ],
  },
};

# frozen_string_literal: true

# Runs a block under a lock of Stile's HTTP API. Copy this file into your project; it needs Ruby 3.1 or later.
# The rules that it follows are at https://github.com/stile-lock/stile/blob/main/docs/http.md.
#
# LOCKS_URL is the URL of a node or of a load balancer, and LOCKS_SECRET is the secret.

require 'json'
require 'net/http'
require 'openssl'
require 'securerandom'

# The lock was not acquired, so the block has not run.
class LockError < StandardError; end

# The lock was lost while the block ran. A plain `rescue` in the block does not swallow this exception.
class LockLost < Exception; end # rubocop:disable Lint/InheritException

# Waits up to `wait` seconds for the key, and yields the fencing token. A thread renews the lease, and interrupts
# the block with LockLost if it can't. Returns the result of the block.
def with_lock(key, wait:, lease:, &block)
  HttpLock.new(key, lease.to_f).run(wait.to_f, &block)
end

# The outcome of one attempt. The status is 0 if no response came, and `sent` is when the attempt began.
class LockResponse
  attr_reader :status, :fields, :sent

  def initialize(status, body, sent)
    @status = status
    @body = body
    @sent = sent
    @fields = parse(body)
  end

  def ok? = status == 200

  def grant? = fields['token'].is_a?(String) && fields.values_at('lease', 'safe_for').all?(Numeric)

  def conflict?(code) = status == 409 && fields['code'] == code

  # The status decides, because a gateway can write anything into the body.
  def retry? = [0, 202, 429].include?(status) || status >= 500 || conflict?('spent') || conflict?('superseded')

  def to_s = "status #{status}: #{fields['detail'] || @body[0, 200].inspect}"

  private

  def parse(body)
    parsed = JSON.parse(body)
    parsed.is_a?(Hash) ? parsed : {}
  rescue JSON::ParserError
    {}
  end
end

# Sends requests to the lock server.
module LockServer
  RETRY_FOR = 10.0 # seconds; enough for a failover or a restart
  TIMEOUT = 5.0 # seconds for a response that does not wait for the key
  NETWORK_ERRORS = [IOError, SystemCallError, SocketError, OpenSSL::SSL::SSLError, Net::HTTPBadResponse,
                    Net::OpenTimeout, Net::ReadTimeout, Net::WriteTimeout].freeze

  def self.now = Process.clock_gettime(Process::CLOCK_MONOTONIC)

  # Repeats the block until its response is final or the seconds have passed. Returns the last response.
  def self.retrying(seconds)
    give_up = now + seconds
    loop do
      response = yield
      return response if !response.retry? || now >= give_up

      sleep 0.2 unless response.status == 202
    end
  end

  # Makes one attempt. `id` is the Idempotency-Key.
  def self.attempt(method, path, params, id: nil, timeout: TIMEOUT)
    sent = now
    answer = exchange(method, path, URI.encode_www_form(params), id, timeout)
    response = LockResponse.new(answer.code.to_i, answer.body.to_s, sent)
    cut_short = response.ok? && method != 'DELETE' && !response.grant?
    cut_short ? LockResponse.new(0, 'the response has no grant', sent) : response
  rescue *NETWORK_ERRORS => e
    LockResponse.new(0, e.message, now)
  end

  def self.exchange(method, path, form, id, timeout)
    url = URI("#{ENV.fetch('LOCKS_URL', 'http://127.0.0.1:5627').chomp('/')}/v1/#{path}")
    headers = { 'Authorization' => "Bearer #{ENV.fetch('LOCKS_SECRET', '').strip}", 'Idempotency-Key' => id }.compact
    connect(url, timeout) do |http|
      # Some proxies refuse a DELETE that has a body.
      next http.send_request(method, "#{url.path}?#{form}", nil, headers) if method == 'DELETE'

      http.send_request(method, url.path, form, headers.merge('Content-Type' => 'application/x-www-form-urlencoded'))
    end
  end

  def self.connect(url, timeout, &)
    options = { use_ssl: url.scheme == 'https', read_timeout: timeout, max_retries: 0 }
    Net::HTTP.start(url.hostname, url.port, **options, open_timeout: 1, &)
  rescue ThreadError # Ruby 3.2 to 3.4 need a thread for open_timeout, and start none after the main thread has ended
    raise if url.scheme == 'https' # the kernel limits the time for connecting, but not for a handshake

    Net::HTTP.start(url.hostname, url.port, **options, open_timeout: nil, &)
  end
  private_class_method :exchange, :connect
end

# One lock, from its acquire to its release.
class HttpLock
  POLL = 5.0 # the longest wait of one request, in seconds; proxies end long requests

  def initialize(key, lease)
    @key = key
    @lease = lease
    @id = SecureRandom.uuid
    @owner = Process.pid
    @token = nil
    @deadline = 0.0
    @margin = 0.0
    @lost = nil
  end

  def run(wait, &)
    acquire(wait)
    work(&)
  rescue Exception # rubocop:disable Lint/RescueException
    failed = true
    raise
  ensure
    @token ? finish(failed) : cancel
  end

  private

  def now = LockServer.now

  # A forked child runs the same `ensure`, but the lock is its parent's.
  def forked? = Process.pid != @owner

  # The seconds for which the work may go on.
  def time_left = @deadline - @margin - now

  def acquire(wait)
    wait_until = now + wait
    response = LockServer.retrying(wait + LockServer::RETRY_FOR) { ask_for_key([wait_until - now, 0.0].max) }
    raise LockError, "#{@key}: #{response}" unless response.ok?

    @token = response.fields['token']
    count_on(response)
    refresh if @deadline - now < @lease / 2
  end

  def ask_for_key(wait)
    params = { key: @key, wait: wait.round(3), lease: @lease, poll: POLL }
    response = LockServer.attempt('POST', 'locks', params, id: @id, timeout: [wait, POLL].min + LockServer::TIMEOUT)
    start_again if response.conflict?('spent')
    response
  end

  # Another node may have granted an earlier attempt, and the new acquire would wait behind that lock.
  def start_again
    cancel
    @id = SecureRandom.uuid
  end

  # Renews a grant that came late, before the work begins.
  def refresh
    response = renew(LockServer::RETRY_FOR)
    raise LockError, "#{@key}: #{response}" unless response.ok?
  end

  # The margin is the time that the work has to stop. It must not shrink when max-hold shortens the leases.
  def count_on(grant)
    @margin = [@margin, grant.fields['lease'] / 5.0].max
    @deadline = grant.sent + grant.fields['safe_for']
  end

  # Every renewal asks for the same lease. A silent node must leave time to try another node.
  def renew(retry_for)
    params = { key: @key, token: @token, lease: @lease }
    timeout = (@lease / 3).clamp(1.0, LockServer::TIMEOUT)
    response = LockServer.retrying(retry_for) { LockServer.attempt('PUT', 'locks', params, timeout:) }
    count_on(response) if response.ok?
    response
  end

  # Only the block can be interrupted with LockLost, so the release always follows.
  def work
    raise LockError, "#{@key}: too little of the lease is left" unless time_left.positive?

    Thread.handle_interrupt(LockLost => :never) do
      renewer = Thread.new { keep_renewing }
      watchdog = Thread.new(Thread.current) { |worker| watch(renewer, worker) }
      Thread.handle_interrupt(LockLost => :immediate) { yield @token }
    ensure
      watchdog&.kill&.join
      renewer&.kill
    end
  end

  # The renewer can't watch the time itself, because a DNS lookup can't be interrupted.
  def watch(renewer, worker)
    renewer.join([time_left, 0.0].max) while renewer.alive? && time_left.positive?
    @lost ||= 'the lease could not be extended'
    worker.raise(LockLost, "#{@key}: #{@lost}")
  end

  def keep_renewing
    until @lost
      sleep [time_left / 3, 0.05].max
      response = renew(Float::INFINITY)
      @lost = response.to_s unless response.ok?
    end
  rescue StandardError => e
    @lost = e.message
  end

  # This also runs after `return` or `break` in the block. The exception of a failed block must not be replaced.
  def finish(failed)
    held_to_the_end = forked? ? !@lost && @deadline > now : release
    raise LockLost, "#{@key}: #{@lost || 'the lease ended before the work did'}" unless failed || held_to_the_end
  end

  # Returns whether the lock was held until now. A lost lock is released too: after a soft break, the next
  # waiter needs that. A 410 proves nothing, because a proxy may have sent the release twice.
  def release
    left = @deadline - now
    response = LockServer.retrying(left.clamp(1.0, LockServer::RETRY_FOR)) do
      LockServer.attempt('DELETE', 'locks', { key: @key, token: @token })
    end
    is_free = [200, 410].include?(response.status)
    warn "#{@key}: not released, so the lock ends with its lease: #{response}" unless is_free
    was_still_held = response.ok? && response.fields.key?('token') && !response.fields['repeated']
    !@lost && (left.positive? || was_still_held)
  end

  # An attempt without a response may have been granted, or may still wait.
  def cancel
    return if forked?

    LockServer.retrying(LockServer::RETRY_FOR) { LockServer.attempt('DELETE', 'acquires', { key: @key }, id: @id) }
  end
end

# Usage: caller.rb KEY WAIT LEASE WORK SECONDS. See recipeCase for the kinds of work.
require_relative '../../../../../client/http/with_lock'

key, wait, lease, work, seconds = ARGV
$stdout.sync = true
begin
  result = with_lock(key, wait: wait.to_f, lease: lease.to_f) do |token|
    print "#{token} "
    raise ArgumentError if work == 'fails'

    begin
      work == 'blocks' ? Thread.handle_interrupt(LockLost => :never) { sleep seconds.to_f } : sleep(seconds.to_f)
    rescue LockLost
      raise unless work == 'swallows'
    rescue StandardError
      print 'swallowed '
    end
    break 'done' if work == 'swallows' # so nothing after the block's call runs, except an ensure

    'done'
  end
  print result
rescue LockError, LockLost => e
  print e.class
  warn e.message
rescue ArgumentError
  print 'failed'
rescue Interrupt
  print 'interrupted'
end

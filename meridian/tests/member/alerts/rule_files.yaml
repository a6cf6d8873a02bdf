# Prometheus and Meridian both evaluate this file: see rule_files.rs.
groups:
  - name: values
    interval: 1s
    rules:
      - {alert: NearLimit, expr: used / limit > 0.9, labels: {severity: warning}}
      - {alert: Scalar, expr: 1, for: 0, annotations: {at: "{{ $value | humanizeTimestamp }}"}}
      - {alert: Many, expr: many}
      - {alert: Changing, expr: 'used{pod="a"}', annotations: {summary: "{{ $value }}"}}
      - {alert: Renamed, expr: 'label_replace(limit, "host", "${1}-$1", "pod", "(.*)")'}
      - alert: Formats
        expr: number
        annotations:
          plain: "{{ $value }} {{ .Value }}"
          human: "{{ $value | humanize }} {{ humanize1024 $value }} {{ $value | humanizePercentage }}"
          duration: "{{ $value | humanizeDuration | toUpper }}"
          fixed: '{{ printf "%.2f" $value }} {{ $value | printf "%.0f" }}'
          general: '{{ printf "%.4g" $value }} {{ $value | printf "at %0.1f%%" }} {{ printf "%f" $value }}'
  - name: labels
    interval: 1s
    rules:
      - alert: Labels
        expr: limit
        labels: {pod: "new-{{ $labels.pod }}", job: "", none: "{{ $labels.none }}", priority: 1, page: true}
        annotations:
          series: "{{ $labels.pod }}/{{ $labels.priority }}/{{ $labels.__name__ }}"
          trimmed: 'a {{- index $labels "pod" -}} b'
          all: "{{ $labels }}"
      - {alert: Twice, expr: 'limit{pod="a"}', labels: {severity: info, team: a}}
      - {alert: Twice, expr: 'limit{pod="b"}', labels: {severity: info, team: b}}
      - {alert: Applications, expr: heap}
  - name: timing
    interval: 1s
    rules:
      - {alert: Soon, expr: 'used{pod="a"} > 90', for: 1s500ms}
      - {alert: Late, expr: 'used{pod="a"} > 90', for: 1w1d}
      - {alert: Kept, expr: 'used{pod="a"} > 90', keep_firing_for: 1h}
  # These fail when `growing` gets a second series.
  - name: failures
    interval: 1s
    rules:
      - {alert: EqualLabels, expr: growing, labels: {pod: all}}
      - {alert: Ambiguous, expr: up * on (job) growing}
  - name: limited
    interval: 1s
    limit: 1
    rules:
      - {alert: Limited, expr: growing, keep_firing_for: 1h}
